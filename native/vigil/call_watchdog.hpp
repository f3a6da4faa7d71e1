// CallWatchdog: a thread that acts on a service's call which does not return. It interrupts a call
// that allows it. It names any other on stderr and in a file, which the blocked event loop cannot.
// It does the same for a call in which the process crashes or exits, or may run out of memory.
//
// It samples words that the event loop writes, so a call costs no system call. Time in which this
// thread did not run either, as in a frozen process, does not count.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/result.hpp"
#include "base/shared_word.hpp"
#include "base/thread.hpp"
#include "base/unique_fd.hpp"
#include "base/units.hpp"
#include "vigil/crash_word.hpp"
#include "vigil/growth_watch.hpp"

namespace hotpair::vigil {

// Written by the event loop, `ticket` last.
struct CallWords {
  // Differs from call to call, and is 0 between calls.
  SharedWord ticket;
  // An index into `labels`.
  SharedWord label;
  // The two halves of the call's mark (lib/wire/call-mark.ts).
  SharedWord high;
  SharedWord low;
  SharedWord hang_after_ms;
  // Unless it is 0, the call does not age for up to this long. It changes while the call runs.
  SharedWord exempt_ms;
};

class CallWatchdog {
 public:
  struct Options {
    // Must outlive the thread.
    const CallWords* words;
    std::vector<std::string> labels;
    // A file that has the line "PREFIX HIGH LOW LABEL" appended while a call hangs. May be empty.
    std::string note_path;
    std::string note_prefix;
    // Called on either thread, only between `allow_interrupt` and `forbid_interrupt`.
    void (*interrupt)(void* context);
    void* context;
    // Called on the watchdog's thread when a call begins or ceases to be dangerous (GrowthWatch).
    void (*on_growth)(std::thread::id event_loop, bool is_growing);
  };

  explicit CallWatchdog(Options options);
  ~CallWatchdog();
  CallWatchdog(const CallWatchdog&) = delete;
  CallWatchdog& operator=(const CallWatchdog&) = delete;
  CallWatchdog(CallWatchdog&&) = delete;
  CallWatchdog& operator=(CallWatchdog&&) = delete;

  // thread: JavaScript, all below

  // Returns the error if the thread cannot be started.
  std::optional<Error> start();
  // Idempotent.
  void stop() noexcept;
  // Applies to the current ticket.
  void allow_interrupt() noexcept;
  // Returns whether `interrupt` was called. It has then returned.
  bool forbid_interrupt() noexcept;
  // Until `resume_interrupt`. Returns false if it is too late for that.
  bool defer_interrupt() noexcept;
  void resume_interrupt() noexcept;

 private:
  static constexpr std::int64_t kForbidden = -1;
  static constexpr std::int64_t kInterrupting = -2;
  static constexpr std::int64_t kInterrupted = -3;
  static constexpr std::int64_t kDeferred = -4;

  static constexpr std::uint32_t kWatching = 0;
  static constexpr std::uint32_t kCrashing = 1;
  static constexpr std::uint32_t kStopped = 2;

  static void on_crash(const void* self, int signal) noexcept;
  void run();
  void try_interrupt(std::uint32_t ticket) noexcept;
  void watch_growth(std::uint32_t ticket);
  const std::string* label() const noexcept;
  void write_note();
  void report(const char* problem);
  void retract() noexcept;

  const Options options_;
  // The ticket that may be interrupted, or one of the constants above.
  std::atomic<std::int64_t> interruptible_{kForbidden};
  // The last ticket whose interrupt was due.
  std::atomic<std::uint32_t> overdue_{0};
  // Mutable for the crash hook, which gets a pointer to const.
  mutable SharedWord phase_{kWatching};
  std::optional<Thread> thread_;
  const std::thread::id event_loop_ = std::this_thread::get_id();
  // CrashWord writes the signal here; nothing reads it.
  VowWords unread_;
  const CrashHook hook_{&on_crash, this};
  std::optional<CrashWord> crash_handlers_;

  // Of the watchdog's thread.
  GrowthWatch growth_;
  bool is_reported_ = false;
  UniqueFd note_;
  std::int64_t note_bytes_before_ = 0;
};

}  // namespace hotpair::vigil
