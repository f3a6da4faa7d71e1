// CrashReport: tells the peer which frame this process was processing when it crashed.
//
// The heartbeat thread still runs while the crashing thread is in its signal handler, so the
// handler asks it to send the report and waits for the peer's answer. SIGKILL runs no handler, and
// a signal from another process is not reported: neither says anything about the frame. A call
// for which the OOM killer may come is therefore reported ahead (vigil/growth_watch.hpp).
#pragma once

#include <optional>
#include <thread>

#include "addon/beat_seat.hpp"
#include "heartbeat/pair_words.hpp"
#include "vigil/crash_word.hpp"

namespace hotpair::addon {

class CrashReport {
 public:
  // Installs the signal handlers. `seat` and `words` must outlive this object.
  // thread: JavaScript
  CrashReport(BeatSeat& seat, const heartbeat::PairWords& words, bool is_always);
  ~CrashReport();
  CrashReport(const CrashReport&) = delete;
  CrashReport& operator=(const CrashReport&) = delete;
  CrashReport(CrashReport&&) = delete;
  CrashReport& operator=(CrashReport&&) = delete;

  // Does nothing outside a frame, unless `is_always`. Blocks for up to 250 ms. Async-signal-safe.
  void send() const noexcept;

  // Tells the peers of the members on `event_loop` that the running call is taking much memory, or
  // that it has returned.
  // thread: watchdog
  static void send_growth(std::thread::id event_loop, bool is_growing) noexcept;

 private:
  static void on_crash(const void* self, int signal) noexcept;

  // CrashWord needs a place to write the signal to; nothing reads it.
  vigil::VowWords unwatched_;
  BeatSeat& seat_;
  const heartbeat::PairWords& words_;
  const bool is_always_;
  const std::thread::id event_loop_ = std::this_thread::get_id();
  const vigil::CrashHook hook_{&on_crash, this};
  // In the list of all reports.
  CrashReport* next_ = nullptr;
  // Last, so that the handlers are removed before anything that they use.
  std::optional<vigil::CrashWord> handlers_;
};

}  // namespace hotpair::addon
