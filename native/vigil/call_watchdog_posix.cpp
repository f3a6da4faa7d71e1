// See call_watchdog.hpp.
#include <fcntl.h>
#include <sched.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <tuple>
#include <utility>

#include "base/clock.hpp"
#include "vigil/call_watchdog.hpp"

namespace hotpair::vigil {
namespace {

constexpr std::memory_order kOrder = std::memory_order_seq_cst;

// A call is seen up to one tick late, so its interrupt comes before 7/8 of the limit.
constexpr int kTicksPerHang = 16;
constexpr Nanos kMinTick = Nanos::millis(1);
// A call can allocate about 50 MB in this time.
constexpr Nanos kMaxTick = Nanos::millis(32);
constexpr Nanos kUrgentTick = Nanos::millis(2);
// The report needs the allocator, whose lock the crashing thread may hold.
constexpr Nanos kCrashTimeout = Nanos::millis(250);

// A failure leaves the call unnamed, and there is nobody to tell.
void write_line(int descriptor, const std::string& line) noexcept {
  std::ignore = ::write(descriptor, line.data(), line.size());
}

}  // namespace

CallWatchdog::CallWatchdog(Options options) : options_(std::move(options)) {}

CallWatchdog::~CallWatchdog() { stop(); }

std::optional<Error> CallWatchdog::start() {
  const auto body = [](void* self) { static_cast<CallWatchdog*>(self)->run(); };
  auto thread = Thread::start("hotpair-calls", body, this);
  if (!thread.ok()) return thread.error();
  thread_.emplace(std::move(thread).value());
  auto handlers = CrashWord::install(unread_, &hook_);
  if (handlers.ok()) crash_handlers_.emplace(std::move(handlers).value());
  return std::nullopt;
}

void CallWatchdog::stop() noexcept {
  crash_handlers_.reset();
  phase_.store(kStopped, kOrder);
  wake_all(phase_);
  if (thread_) thread_->join();
}

void CallWatchdog::allow_interrupt() noexcept {
  interruptible_.store(options_.words->ticket.load(kOrder), kOrder);
}

bool CallWatchdog::forbid_interrupt() noexcept {
  for (;; ::sched_yield()) {
    std::int64_t seen = interruptible_.load(kOrder);
    if (seen != kInterrupting && interruptible_.compare_exchange_strong(seen, kForbidden, kOrder)) {
      return seen == kInterrupted;
    }
  }
}

bool CallWatchdog::defer_interrupt() noexcept {
  std::int64_t seen = options_.words->ticket.load(kOrder);
  return interruptible_.compare_exchange_strong(seen, kDeferred, kOrder) || seen == kForbidden;
}

void CallWatchdog::resume_interrupt() noexcept {
  const std::uint32_t ticket = options_.words->ticket.load(kOrder);
  std::int64_t expected = kDeferred;
  const bool was_deferred = interruptible_.compare_exchange_strong(expected, ticket, kOrder);
  // A loop may defer for nearly all of its time, so that the thread would never hit a gap.
  if (was_deferred && overdue_.load(kOrder) == ticket) try_interrupt(ticket);
}

void CallWatchdog::on_crash(const void* self, int signal) noexcept {
  const auto& watchdog = *static_cast<const CallWatchdog*>(self);
  // V8 may abort on a collector thread when the call has filled the heap.
  const bool is_own = signal == SIGABRT || std::this_thread::get_id() == watchdog.event_loop_;
  if (!is_own || watchdog.options_.words->ticket.load(kOrder) == 0) return;
  watchdog.phase_.store(kCrashing, kOrder);
  wake_all(watchdog.phase_);
  const Instant deadline = monotonic_now() + kCrashTimeout;
  while (watchdog.phase_.load(kOrder) == kCrashing && monotonic_now() < deadline) {
    wait_on(watchdog.phase_, kCrashing, kMinTick);
  }
}

void CallWatchdog::run() {
  std::uint32_t watched = 0;
  Nanos age{};
  std::uint32_t exempt_ms = 0;
  Instant exempt_until{};
  while (phase_.load(kOrder) == kWatching) {
    const Nanos limit = Nanos::millis(options_.words->hang_after_ms.load(kOrder));
    const Nanos tick = std::clamp(limit / kTicksPerHang, kMinTick, kMaxTick);
    const Instant before = monotonic_now();
    wait_on(phase_, kWatching, growth_.is_urgent() ? std::min(tick, kUrgentTick) : tick);
    const std::uint32_t ticket = options_.words->ticket.load(kOrder);
    watch_growth(ticket);
    if (std::exchange(watched, ticket) != ticket || ticket == 0) {
      age = Nanos{0};
      exempt_ms = 0;
      overdue_.store(0, kOrder);
      retract();
      continue;
    }
    const Instant now = monotonic_now();
    const std::uint32_t announced = options_.words->exempt_ms.load(kOrder);
    if (std::exchange(exempt_ms, announced) != announced) {
      exempt_until = now + Nanos::millis(announced);
    }
    if (announced != 0 && now < exempt_until) continue;
    age = age + std::min(now - before, tick + tick);
    if (age >= limit && !is_reported_) report("has not returned within hangAfterMs");
    if (age < limit - limit / 4) continue;
    overdue_.store(ticket, kOrder);
    try_interrupt(ticket);
  }
  if (phase_.load(kOrder) == kCrashing) report("was running when the process crashed or exited");
  phase_.store(kStopped, kOrder);
}

void CallWatchdog::try_interrupt(std::uint32_t ticket) noexcept {
  std::int64_t expected = ticket;
  if (!interruptible_.compare_exchange_strong(expected, kInterrupting, kOrder)) return;
  options_.interrupt(options_.context);
  interruptible_.store(kInterrupted, kOrder);
}

void CallWatchdog::watch_growth(std::uint32_t ticket) {
  const bool was_dangerous = growth_.is_dangerous();
  growth_.sample(ticket);
  if (growth_.is_dangerous() == was_dangerous) return;
  // The peer comes first, because the disk may stall.
  options_.on_growth(event_loop_, !was_dangerous);
  if (!was_dangerous) write_note();
}

const std::string* CallWatchdog::label() const noexcept {
  const std::uint32_t index = options_.words->label.load(kOrder);
  return index < options_.labels.size() ? &options_.labels[index] : nullptr;
}

void CallWatchdog::write_note() {
  const CallWords& words = *options_.words;
  const std::string* name = label();
  if (name == nullptr || note_.is_open()) return;
  const std::string mark =
      std::to_string(words.high.load(kOrder)) + " " + std::to_string(words.low.load(kOrder));
  const int flags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW;
  note_.reset(::open(options_.note_path.c_str(), flags, S_IRUSR | S_IWUSR));
  if (!note_.is_open()) return;
  note_bytes_before_ = ::lseek(note_.get(), 0, SEEK_END);
  write_line(note_.get(), options_.note_prefix + " " + mark + " " + *name + "\n");
}

void CallWatchdog::report(const char* problem) {
  const std::string* name = label();
  is_reported_ = true;
  write_note();
  if (name != nullptr) write_line(STDERR_FILENO, "hotpair: " + *name + " " + problem + "\n");
}

void CallWatchdog::retract() noexcept {
  is_reported_ = false;
  if (note_.is_open()) std::ignore = ::ftruncate(note_.get(), note_bytes_before_);
  note_.reset();
}

}  // namespace hotpair::vigil
