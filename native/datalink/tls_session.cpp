// See tls_session.hpp.
//
// OpenSSL keeps a queue of errors for each thread. Node.js reads the same one, so it is left empty.
#include "datalink/tls_session.hpp"

#include <algorithm>

#include "base/check.hpp"

namespace hotpair::datalink {
namespace {

constexpr char kIdentity[] = "hotpair native link 1";
// A peer that reads nothing and keeps asking for new keys could otherwise make the output grow.
constexpr std::size_t kMaxOutputBytes = std::size_t{1} << 20;
// SSL_KEY_UPDATE_REQUESTED: the peer replaces its key too, also if it is release 0.4.0.
constexpr int kUpdateBothKeys = 1;

}  // namespace

Result<std::unique_ptr<TlsSession>> TlsSession::open(const TlsOptions& options) {
  const OpenSsl* library = openssl();
  if (library == nullptr) return Error{ErrorCode::kNative, "finding OpenSSL 3"};
  auto session = std::make_unique<TlsSession>(*library, options);
  const bool is_configured = session->configure();
  session->clear_errors();
  if (is_configured) session->shake_hands();
  if (!is_configured || session->has_failed_) return Error{ErrorCode::kNative, "starting TLS"};
  return session;
}

bool TlsSession::configure() noexcept {
  ssl_ctx_st* context = library_.SSL_CTX_new(library_.TLS_method());
  if (context == nullptr) return false;
  ssl_ = library_.SSL_new(context);
  library_.SSL_CTX_free(context);
  if (ssl_ == nullptr) return false;
  input_ = library_.BIO_new(library_.BIO_s_mem());
  output_ = library_.BIO_new(library_.BIO_s_mem());
  library_.SSL_set_bio(ssl_, input_, output_);
  if (options_.is_client) {
    // No authority is trusted, so a server with a certificate fails.
    library_.SSL_set_verify(ssl_, OpenSsl::kVerifyPeer, nullptr);
    library_.SSL_set_psk_client_callback(
        ssl_, [](ssl_st* ssl, const char*, char* identity, unsigned identity_room,
                 unsigned char* key, unsigned key_room) {
          if (identity_room < sizeof kIdentity) return 0U;
          std::copy_n(kIdentity, sizeof kIdentity, identity);
          return copy_key(ssl, identity, key, key_room);
        });
    library_.SSL_set_connect_state(ssl_);
  } else {
    library_.SSL_set_psk_server_callback(ssl_, &copy_key);
    library_.SSL_set_accept_state(ssl_);
  }
  return input_ != nullptr && output_ != nullptr && library_.SSL_set_ex_data(ssl_, 0, this) == 1 &&
         library_.SSL_ctrl(ssl_, OpenSsl::kSetMinVersion, OpenSsl::kTls13, nullptr) == 1 &&
         library_.SSL_set_ciphersuites(ssl_, "TLS_AES_128_GCM_SHA256") == 1 &&
         library_.SSL_set_num_tickets(ssl_, 0) == 1;
}

unsigned TlsSession::copy_key(ssl_st* ssl, const char*, unsigned char* key, unsigned room) {
  const auto& own = static_cast<TlsSession*>(openssl()->SSL_get_ex_data(ssl, 0))->options_.key;
  if (room < own.size()) return 0;
  std::copy(own.begin(), own.end(), key);
  return static_cast<unsigned>(own.size());
}

void TlsSession::shake_hands() noexcept {
  const int result = library_.SSL_do_handshake(ssl_);
  if (result != 1) return on_incomplete(result);
  // An accepted pre-shared key counts as a resumed session.
  is_established_ = library_.SSL_session_reused(ssl_) == 1;
  has_failed_ = !is_established_;
  options_.key.fill(0);
  clear_errors();
}

std::size_t TlsSession::decrypt(Bytes received, Room into) noexcept {
  CHECK(into.size() >= received.size() + kRecordBytes);
  clear_errors();
  used_bytes_ += received.size();
  const int size = static_cast<int>(received.size());
  if (library_.BIO_write(input_, received.data(), size) != size) has_failed_ = true;
  if (library_.BIO_ctrl_pending(output_) > kMaxOutputBytes) has_failed_ = true;
  if (!is_established_ && !has_failed_) shake_hands();
  std::size_t count = 0;
  while (is_established_ && !has_failed_ && library_.BIO_ctrl_pending(input_) > 0) {
    const Room rest = into.subspan(count);
    const int result = library_.SSL_read(ssl_, rest.data(), static_cast<int>(rest.size()));
    if (result > 0) {
      count += static_cast<std::size_t>(result);
    } else {
      on_incomplete(result);
    }
  }
  return count;
}

void TlsSession::encrypt(Bytes plaintext) noexcept {
  CHECK(is_established_);
  if (used_bytes_ >= options_.renewal_bytes) renew_keys();
  const int size = static_cast<int>(plaintext.size());
  if (has_failed_ || library_.SSL_write(ssl_, plaintext.data(), size) == size) return;
  has_failed_ = true;
  clear_errors();
}

// The message leaves with the next record, and nobody waits for an answer. OpenSSL refuses while it
// has read a part of the peer's own message, and the next write then tries again.
void TlsSession::renew_keys() noexcept {
  if (library_.SSL_key_update(ssl_, kUpdateBothKeys) == 1) used_bytes_ = 0;
  clear_errors();
}

std::size_t TlsSession::take_output(Room into) noexcept {
  const int count = library_.BIO_read(output_, into.data(), static_cast<int>(into.size()));
  const auto taken = static_cast<std::size_t>(std::max(0, count));
  used_bytes_ += taken;
  return taken;
}

void TlsSession::on_incomplete(int result) noexcept {
  if (library_.SSL_get_error(ssl_, result) != OpenSsl::kWantRead) has_failed_ = true;
  clear_errors();
}

void TlsSession::clear_errors() const noexcept {
  if (library_.ERR_peek_error() != 0) library_.ERR_clear_error();
}

}  // namespace hotpair::datalink
