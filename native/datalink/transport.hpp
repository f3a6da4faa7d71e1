// A connected socket with optional TLS. No call blocks, and one thread at a time may use it.
//
// A failed write does not stop reading, because the last packets of a dead peer are still in the
// kernel's buffer.
#pragma once

#include <array>
#include <memory>
#include <optional>

#include "base/result.hpp"
#include "base/unique_fd.hpp"
#include "datalink/packet_queue.hpp"
#include "datalink/tls_session.hpp"

namespace hotpair::datalink {

class Transport {
 public:
  // The most for one system call.
  static constexpr std::size_t kCallBytes = 65'536;
  // The room that `receive` needs.
  static constexpr std::size_t kPieceBytes = kCallBytes + TlsSession::kRecordBytes;

  // Duplicates `socket`.
  static Result<std::unique_ptr<Transport>> open(int socket, const std::optional<TlsOptions>& tls);

  int descriptor() const noexcept { return socket_.get(); }

  // Adds what has arrived, or some of it, to `queue`. Returns whether there may be more.
  bool receive(PacketQueue& queue) noexcept;
  // Returns how many bytes it has taken. If it `is_writable`, that is at least up to kCallBytes.
  std::size_t send(Bytes bytes) noexcept;
  void flush() noexcept;
  // The peer reads the end of the stream. Further output is dropped.
  void end_output() noexcept;

  bool is_established() const noexcept { return tls_ == nullptr || tls_->is_established(); }
  // Whether taken bytes wait for the socket.
  bool has_output() const noexcept { return !unsent_.empty(); }
  bool is_writable() const noexcept { return is_established() && !has_output(); }
  bool has_tls_failed() const noexcept { return tls_ != nullptr && tls_->has_failed(); }
  // Nothing more can be received.
  bool has_ended() const noexcept { return has_input_ended_ || has_tls_failed(); }
  // The errno of the first call that failed, or 0.
  int os_error() const noexcept { return os_error_; }

 private:
  // Returns the rest.
  Bytes send_now(Bytes bytes) noexcept;

  UniqueFd socket_;
  std::unique_ptr<TlsSession> tls_;
  // A part of `output_`.
  Bytes unsent_;
  int os_error_ = 0;
  bool has_input_ended_ = false;
  bool has_output_ended_ = false;
  std::array<std::uint8_t, kCallBytes> input_{};
  // With room for the headers and tags of TLS.
  std::array<std::uint8_t, kCallBytes + 1'024> output_{};
};

}  // namespace hotpair::datalink
