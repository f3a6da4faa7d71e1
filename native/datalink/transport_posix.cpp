// See transport.hpp.
//
// Where MSG_NOSIGNAL is missing, it relies on Node.js, which ignores SIGPIPE.
#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "datalink/transport.hpp"

namespace hotpair::datalink {
namespace {

#if defined(MSG_NOSIGNAL)
constexpr int kSendFlags = MSG_DONTWAIT | MSG_NOSIGNAL;
#else
constexpr int kSendFlags = MSG_DONTWAIT;
#endif

bool may_retry(int error) noexcept { return error == EAGAIN || error == EINTR || error == ENOBUFS; }

}  // namespace

Result<std::unique_ptr<Transport>> Transport::open(int socket,
                                                   const std::optional<TlsOptions>& tls) {
  auto transport = std::make_unique<Transport>();
  const int copy = ::fcntl(socket, F_DUPFD_CLOEXEC, 3);
  if (copy < 0) return Error{ErrorCode::kNative, "taking over the data link", errno};
  transport->socket_.reset(copy);
  if (!tls) return transport;
  auto session = TlsSession::open(*tls);
  if (!session.ok()) return session.error();
  transport->tls_ = std::move(session).value();
  transport->flush();
  return transport;
}

bool Transport::receive(PacketQueue& queue) noexcept {
  const Room room = queue.room();
  std::uint8_t* into = tls_ ? input_.data() : room.data();
  const ssize_t result = ::recv(socket_.get(), into, kCallBytes, MSG_DONTWAIT);
  if (result < 0 && may_retry(errno)) return false;
  if (result <= 0) {
    if (result < 0 && os_error_ == 0) os_error_ = errno;
    has_input_ended_ = true;
    return false;
  }
  const auto count = static_cast<std::size_t>(result);
  const bool was_established = is_established();
  queue.add(tls_ ? tls_->decrypt({into, count}, room) : count);
  if (!was_established) flush();
  return count == kCallBytes;
}

std::size_t Transport::send(Bytes bytes) noexcept {
  std::size_t count = 0;
  while (count < bytes.size() && is_writable()) {
    const Bytes piece = bytes.subspan(count, std::min(kCallBytes, bytes.size() - count));
    count += piece.size();
    if (tls_) {
      tls_->encrypt(piece);
      flush();
    } else {
      const Bytes rest = send_now(piece);
      std::copy(rest.begin(), rest.end(), output_.begin());
      unsent_ = {output_.data(), rest.size()};
    }
  }
  return count;
}

void Transport::flush() noexcept {
  unsent_ = send_now(unsent_);
  for (std::size_t count = output_.size(); tls_ && !has_output() && count == output_.size();) {
    count = tls_->take_output(output_);
    unsent_ = send_now({output_.data(), count});
  }
}

Bytes Transport::send_now(Bytes bytes) noexcept {
  if (bytes.empty() || has_output_ended_) return {};
  const ssize_t result = ::send(socket_.get(), bytes.data(), bytes.size(), kSendFlags);
  if (result >= 0) return bytes.subspan(static_cast<std::size_t>(result));
  if (may_retry(errno)) return bytes;
  if (os_error_ == 0) os_error_ = errno;
  end_output();
  return {};
}

void Transport::end_output() noexcept {
  has_output_ended_ = true;
  unsent_ = {};
  static_cast<void>(::shutdown(socket_.get(), SHUT_WR));
}

}  // namespace hotpair::datalink
