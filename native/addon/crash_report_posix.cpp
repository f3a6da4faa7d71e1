// See crash_report.hpp.
#include <poll.h>

#include <csignal>
#include <cstdint>
#include <mutex>
#include <utility>

#include "addon/crash_report.hpp"
#include "base/clock.hpp"

namespace hotpair::addon {
namespace {

constexpr Nanos kTimeout = Nanos::millis(250);

// The packet answered in the first round trip may have been composed before the command arrived.
constexpr int kRoundTrips = 2;

// A member may replace its heartbeat at any time, so its watchdog finds the report here.
std::mutex reports_mutex;
CrashReport* first_report = nullptr;

}  // namespace

CrashReport::CrashReport(BeatSeat& seat, const heartbeat::PairWords& words, bool is_always)
    : seat_(seat), words_(words), is_always_(is_always) {
  auto installed = vigil::CrashWord::install(unwatched_, &hook_);
  if (installed.ok()) handlers_.emplace(std::move(installed).value());
  const std::scoped_lock lock(reports_mutex);
  next_ = std::exchange(first_report, this);
}

CrashReport::~CrashReport() {
  const std::scoped_lock lock(reports_mutex);
  CrashReport** place = &first_report;
  while (*place != this) place = &(*place)->next_;
  *place = next_;
}

// Only the member that runs the call has a frame on its board. The others ignore kGrowth.
void CrashReport::send_growth(std::thread::id event_loop, bool is_growing) noexcept {
  const std::scoped_lock lock(reports_mutex);
  for (const CrashReport* report = first_report; report != nullptr; report = report->next_) {
    if (report->event_loop_ != event_loop) continue;
    report->seat_.post(is_growing ? heartbeat::command::kGrowth : heartbeat::command::kProbe);
  }
}

void CrashReport::on_crash(const void* self, int signal) noexcept {
  const auto* report = static_cast<const CrashReport*>(self);
  // A fault on another thread is not the frame's, but V8 can run out of heap on a collector thread.
  if (signal == SIGABRT || std::this_thread::get_id() == report->event_loop_) report->send();
}

void CrashReport::send() const noexcept {
  const heartbeat::BeatBoard& board = words_.board;
  if (!is_always_ && board.frame_low.load(std::memory_order_seq_cst) == 0 &&
      board.frame_high.load(std::memory_order_seq_cst) == 0) {
    return;
  }
  const Instant deadline = monotonic_now() + kTimeout;
  std::uint64_t awaited = 0;
  int begun = 0;
  while (monotonic_now() < deadline) {
    seat_.post(heartbeat::command::kCrash | heartbeat::command::kProbe);
    heartbeat::BoardView view{};
    if (board.view.try_read(view) && view.answered_seq >= awaited) {
      if (begun++ == kRoundTrips) return;
      awaited = view.own_seq + 1;
    }
    static_cast<void>(::poll(nullptr, 0, 1));
  }
}

}  // namespace hotpair::addon
