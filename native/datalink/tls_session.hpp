// One TLS 1.3 session with a pre-shared key, between buffers. The settings are those of
// lib/peer/tls.ts. One thread at a time may use it.
#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "base/result.hpp"
#include "datalink/openssl.hpp"
#include "datalink/packet_queue.hpp"

namespace hotpair::datalink {

struct TlsOptions {
  std::array<std::uint8_t, 32> key;
  bool is_client;
  // Both keys are replaced after this many encrypted bytes, sent or received.
  std::uint64_t renewal_bytes;
};

class TlsSession {
 public:
  // The most plaintext in one record.
  static constexpr std::size_t kRecordBytes = 16'384;

  static Result<std::unique_ptr<TlsSession>> open(const TlsOptions& options);
  // For open() only.
  TlsSession(const OpenSsl& library, const TlsOptions& options) noexcept
      : library_(library), options_(options) {}
  ~TlsSession() { library_.SSL_free(ssl_); }
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  bool is_established() const noexcept { return is_established_; }
  bool has_failed() const noexcept { return has_failed_; }

  // Returns the size of the plaintext that `received` completes. Requires: `into` is larger by
  // kRecordBytes, for a record that began earlier.
  std::size_t decrypt(Bytes received, Room into) noexcept;
  // Requires: established.
  void encrypt(Bytes plaintext) noexcept;
  // Moves the next bytes for the peer, and returns their size.
  std::size_t take_output(Room into) noexcept;

 private:
  bool configure() noexcept;
  void shake_hands() noexcept;
  void renew_keys() noexcept;
  void clear_errors() const noexcept;
  void on_incomplete(int result) noexcept;
  static unsigned copy_key(ssl_st* ssl, const char* identity, unsigned char* key, unsigned room);

  const OpenSsl& library_;
  TlsOptions options_;
  // Owns both buffers.
  ssl_st* ssl_ = nullptr;
  bio_st* input_ = nullptr;
  bio_st* output_ = nullptr;
  // Since this side last asked for new keys.
  std::uint64_t used_bytes_ = 0;
  bool is_established_ = false;
  bool has_failed_ = false;
};

}  // namespace hotpair::datalink
