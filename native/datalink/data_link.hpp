// An established data link. Its *owner*, the event loop, writes and takes packets. The owner also
// watches the socket, except during a delegation: then a thread reads, acknowledges and wakes it.
//
// One mutex guards everything. Nobody blocks or runs JavaScript while holding it, so a garbage
// collection cannot stall the thread, and no acknowledgement is made after `revoke` has returned.
#pragma once

#include <memory>
#include <mutex>
#include <optional>

#include "base/result.hpp"
#include "base/thread.hpp"
#include "base/unique_fd.hpp"
#include "base/units.hpp"
#include "datalink/acknowledger.hpp"
#include "datalink/packet_queue.hpp"
#include "datalink/transport.hpp"

namespace hotpair::datalink {

// The order is that of the negative results of `LinkHandle.read` in lib/ports/link.ts.
enum class End : std::uint8_t { kNone, kClosed, kTlsFailed, kEmptyPacket, kLongPacket };

// What the owner should wait for before it reads and writes again.
struct Interest {
  bool readable = false;
  bool writable = false;
  // There is more to take at once.
  bool is_due = false;
};

struct ReadResult {
  // Of the packets taken. If it exceeds the room, nothing was taken, and the next packet needs this.
  std::size_t bytes = 0;
  // Only after the last packet was taken.
  End end = End::kNone;
};

struct WriteResult {
  std::size_t bytes = 0;
  // The kernel has everything. Otherwise the next write must be the rest, even if that is empty.
  bool is_flushed = false;
};

struct LinkOptions {
  int socket = -1;
  std::size_t max_body_bytes = 0;
  std::uint64_t stream_types = 0;
  std::optional<TlsOptions> tls;
  // Called on the thread, with `owner`.
  void (*wake_owner)(void*) = nullptr;
  void* owner = nullptr;
};

class DataLink {
 public:
  static Result<std::unique_ptr<DataLink>> open(const LinkOptions& options);
  // For open() only.
  DataLink(const LinkOptions& options, std::unique_ptr<Transport> transport,
           PacketQueue queue) noexcept;
  ~DataLink();
  DataLink(const DataLink&) = delete;
  DataLink& operator=(const DataLink&) = delete;

  int descriptor() const noexcept { return transport_->descriptor(); }
  // As of the owner's last call.
  Interest interest() const noexcept { return interest_; }

  ReadResult read(Room into) noexcept;
  WriteResult write(Bytes bytes) noexcept;
  void end_output() noexcept;
  int os_error() noexcept;

  // See Acknowledger in lib/ports/peer.ts. Nothing if the thread cannot be started.
  std::optional<Acknowledged> delegate(const Delegation& delegation) noexcept;
  Acknowledged revoke() noexcept;
  // Returns the position of the last acknowledgement.
  std::int64_t hurry() noexcept;
  std::int64_t answered_ask() noexcept;

 private:
  // What the thread does next, outside the mutex.
  struct Plan {
    short events = 0;
    int timeout_millis = -1;
    bool wakes_owner = false;
  };

  bool start_thread() noexcept;
  void run() noexcept;
  std::optional<Plan> work(bool is_socket_ready) noexcept;
  void wake_thread() noexcept;

  // These require the mutex.
  End end() const noexcept;
  bool can_receive() const noexcept { return end() == End::kNone && !queue_.is_full(); }
  bool has_news() const noexcept;
  short thread_events() const noexcept;
  void receive() noexcept;
  void reply() noexcept;
  void update_interests() noexcept;

  void (*wake_owner_)(void*);
  void* owner_;
  Interest interest_;
  std::optional<Thread> thread_;
  UniqueFd wake_in_;
  UniqueFd wake_out_;

  std::mutex mutex_;
  std::unique_ptr<Transport> transport_;
  PacketQueue queue_;
  Acknowledger acknowledger_;
  // The owner's last write was taken in part, so a reply would land inside a packet.
  bool is_inside_write_ = false;
  bool is_write_pending_ = false;
  // The thread has woken the owner, which has yet to read.
  bool is_owner_woken_ = false;
  bool is_end_reported_ = false;
  bool is_stopping_ = false;
  // What the thread waits for on the socket.
  short polled_events_ = 0;
  Instant owner_woken_at_;
  Instant hurried_until_;
};

}  // namespace hotpair::datalink
