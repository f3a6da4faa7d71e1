// The OpenSSL of this process, which is that of Node.js.
//
// Node-API does not promise it, so it is looked up at run time, and the addon loads without it.
#pragma once

#include <cstddef>

struct bio_method_st;
struct bio_st;
struct ssl_ctx_st;
struct ssl_method_st;
struct ssl_st;
struct x509_store_ctx_st;

namespace hotpair::datalink {

using ClientKeyCallback = unsigned (*)(ssl_st*, const char*, char*, unsigned, unsigned char*,
                                       unsigned);
using ServerKeyCallback = unsigned (*)(ssl_st*, const char*, unsigned char*, unsigned);

struct OpenSsl {
  static constexpr int kSetMinVersion = 123;  // SSL_CTRL_SET_MIN_PROTO_VERSION
  static constexpr long kTls13 = 0x0304;      // TLS1_3_VERSION
  static constexpr int kVerifyPeer = 1;       // SSL_VERIFY_PEER
  static constexpr int kWantRead = 2;         // SSL_ERROR_WANT_READ

// NOLINTNEXTLINE(bugprone-macro-parentheses): it is a declaration.
#define HOTPAIR_OPENSSL(result, name, parameters) result(*name) parameters = nullptr;
#include "datalink/openssl.def"
};

// Null unless the process has all functions, in the major version whose ABI is declared here.
// thread: any
const OpenSsl* openssl() noexcept;

// process.exit() frees OpenSSL without ending the addon's threads. Such a thread holds an ExitGuard
// around its calls: the exit waits for existing guards, and later ones say `is_exiting`.
class ExitGuard {
 public:
  ExitGuard() noexcept;
  ~ExitGuard();
  ExitGuard(const ExitGuard&) = delete;
  ExitGuard& operator=(const ExitGuard&) = delete;

  bool is_exiting() const noexcept { return is_exiting_; }

 private:
  bool is_exiting_;
};

}  // namespace hotpair::datalink
