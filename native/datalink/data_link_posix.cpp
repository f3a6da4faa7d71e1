// See data_link.hpp.
//
// The thread's system calls for one frame are poll, recv and send. On an idle link it makes none.
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "base/clock.hpp"
#include "base/poll.hpp"
#include "datalink/data_link.hpp"

namespace hotpair::datalink {
namespace {

// What the thread buffers for a blocked owner: over 100 ms of a link with 1 Gbit/s.
constexpr std::size_t kQueueBytes = std::size_t{16} << 20;
constexpr int kReceivesPerRound = 16;

// A turn of the event loop costs far more than a small frame. So unless somebody waits for them,
// packets are collected for this long after a wake-up, or up to this size.
constexpr int kBatchMillis = 1;
constexpr std::size_t kBatchBytes = 32'768;
constexpr Nanos kHurry = Nanos::millis(20);

}  // namespace

Result<std::unique_ptr<DataLink>> DataLink::open(const LinkOptions& options) {
  auto queue = PacketQueue::open({options.max_body_bytes, kQueueBytes, Transport::kPieceBytes});
  if (!queue.ok()) return queue.error();
  auto transport = Transport::open(options.socket, options.tls);
  if (!transport.ok()) return transport.error();
  return std::make_unique<DataLink>(options, std::move(transport).value(),
                                    std::move(queue).value());
}

DataLink::DataLink(const LinkOptions& options, std::unique_ptr<Transport> transport,
                   PacketQueue queue) noexcept
    : wake_owner_(options.wake_owner),
      owner_(options.owner),
      transport_(std::move(transport)),
      queue_(std::move(queue)),
      acknowledger_(options.stream_types) {
  update_interests();
}

DataLink::~DataLink() {
  if (!thread_) return;
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wake_thread();
  thread_->join();
}

// The owner's calls

ReadResult DataLink::read(Room into) noexcept {
  const std::lock_guard lock(mutex_);
  if (!acknowledger_.is_delegated() && queue_.ready_bytes() == 0) receive();
  if (transport_->has_output()) reply();
  ReadResult result{queue_.take(into)};
  if (result.bytes == 0 && queue_.ready_bytes() > 0) {
    result.bytes = kHeaderBytes + queue_.body_at(queue_.taken()).size();
  }
  if (result.bytes == 0) result.end = end();
  is_end_reported_ = result.end != End::kNone;
  is_owner_woken_ = false;
  update_interests();
  interest_.is_due = has_news();
  return result;
}

WriteResult DataLink::write(Bytes bytes) noexcept {
  const std::lock_guard lock(mutex_);
  if (transport_->has_output()) transport_->flush();
  const std::size_t count = transport_->send(bytes);
  if (count > 0) is_inside_write_ = count < bytes.size();
  if (acknowledger_.is_delegated()) {
    hurried_until_ = monotonic_now() + kHurry;
    reply();
  }
  is_write_pending_ = count < bytes.size() || transport_->has_output();
  update_interests();
  return {count, !is_write_pending_};
}

void DataLink::end_output() noexcept {
  const std::lock_guard lock(mutex_);
  transport_->end_output();
  is_write_pending_ = false;
  update_interests();
}

int DataLink::os_error() noexcept {
  const std::lock_guard lock(mutex_);
  return transport_->os_error();
}

std::optional<Acknowledged> DataLink::delegate(const Delegation& delegation) noexcept {
  if (!thread_ && !start_thread()) return std::nullopt;
  const std::lock_guard lock(mutex_);
  acknowledger_.delegate(delegation, queue_);
  reply();
  update_interests();
  return acknowledger_.acked();
}

Acknowledged DataLink::revoke() noexcept {
  const std::lock_guard lock(mutex_);
  acknowledger_.revoke();
  update_interests();
  return acknowledger_.acked();
}

std::int64_t DataLink::hurry() noexcept {
  const std::lock_guard lock(mutex_);
  hurried_until_ = monotonic_now() + kHurry;
  interest_.is_due = has_news();
  return acknowledger_.acked().position;
}

std::int64_t DataLink::answered_ask() noexcept {
  const std::lock_guard lock(mutex_);
  return acknowledger_.answered_ask();
}

void DataLink::update_interests() noexcept {
  const bool is_owners = !acknowledger_.is_delegated();
  const bool is_open = end() == End::kNone;
  interest_.readable = is_owners && can_receive();
  interest_.writable = is_open && ((is_write_pending_ && transport_->is_established()) ||
                                   (is_owners && transport_->has_output()));
  interest_.is_due = (is_owners || !is_open) && has_news();
  if ((thread_events() & ~polled_events_) == 0) return;
  polled_events_ = thread_events();
  wake_thread();
}

// Either thread

End DataLink::end() const noexcept {
  if (queue_.fault() == PacketFault::kEmpty) return End::kEmptyPacket;
  if (queue_.fault() == PacketFault::kTooLong) return End::kLongPacket;
  if (transport_->has_tls_failed()) return End::kTlsFailed;
  return transport_->has_ended() ? End::kClosed : End::kNone;
}

bool DataLink::has_news() const noexcept {
  return queue_.ready_bytes() > 0 || (end() != End::kNone && !is_end_reported_);
}

short DataLink::thread_events() const noexcept {
  if (!acknowledger_.is_delegated() || end() != End::kNone) return 0;
  return static_cast<short>((can_receive() ? POLLIN : 0) |
                            (transport_->has_output() ? POLLOUT : 0));
}

void DataLink::receive() noexcept {
  for (int round = 0; round < kReceivesPerRound && can_receive(); ++round) {
    if (!transport_->receive(queue_)) break;
  }
  acknowledger_.follow(queue_);
}

void DataLink::reply() noexcept {
  if (transport_->has_output()) transport_->flush();
  if (!is_inside_write_ && transport_->is_writable())
    transport_->send(acknowledger_.take_replies());
}

// The thread

bool DataLink::start_thread() noexcept {
  std::array<int, 2> ends{};
  if (::pipe(ends.data()) != 0) return false;
  wake_out_.reset(ends[0]);
  wake_in_.reset(ends[1]);
  for (const int end : ends) {
    if (::fcntl(end, F_SETFL, O_NONBLOCK) != 0 || ::fcntl(end, F_SETFD, FD_CLOEXEC) != 0) {
      return false;
    }
  }
  const auto body = [](void* self) { static_cast<DataLink*>(self)->run(); };
  Result<Thread> started = Thread::start("hotpair-link", body, this);
  if (!started.ok()) return false;
  thread_.emplace(std::move(started).value());
  return true;
}

void DataLink::wake_thread() noexcept {
  // It fails only if the pipe is full, which wakes the thread too.
  [[maybe_unused]] const ssize_t count = ::write(wake_in_.get(), "", 1);
}

void DataLink::run() noexcept {
  bool is_socket_ready = false;
  while (const std::optional<Plan> plan = work(is_socket_ready)) {
    if (plan->wakes_owner) wake_owner_(owner_);
    std::array<pollfd, 2> entries{{{wake_out_.get(), POLLIN, 0}, {descriptor(), plan->events, 0}}};
    poll_or_sleep(entries.data(), plan->events == 0 ? 1 : 2, plan->timeout_millis);
    is_socket_ready = entries[1].revents != 0;
    if (entries[0].revents == 0) continue;
    std::array<char, 64> bytes{};
    [[maybe_unused]] const ssize_t count = ::read(wake_out_.get(), bytes.data(), bytes.size());
  }
}

std::optional<DataLink::Plan> DataLink::work(bool is_socket_ready) noexcept {
  const std::lock_guard lock(mutex_);
  if (is_stopping_) return std::nullopt;
  const ExitGuard guard;
  polled_events_ = 0;
  if (guard.is_exiting() || !acknowledger_.is_delegated()) return Plan{};
  if (is_socket_ready) receive();
  reply();
  polled_events_ = thread_events();
  if (is_owner_woken_ || !has_news()) return Plan{polled_events_};
  const Instant now = monotonic_now();
  const bool can_wait =
      now >= hurried_until_ && now < owner_woken_at_ + Nanos::millis(kBatchMillis) &&
      queue_.ready_bytes() < kBatchBytes && !acknowledger_.needs_renewal() && end() == End::kNone;
  if (can_wait) return Plan{polled_events_, kBatchMillis};
  is_owner_woken_ = true;
  owner_woken_at_ = now;
  return Plan{polled_events_, -1, true};
}

}  // namespace hotpair::datalink
