// See openssl.hpp.
//
// dlsym is bound to its first version, for the reason given in base/thread_posix.cpp.
#include <dlfcn.h>
#include <sched.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <optional>

#include "datalink/openssl.hpp"

#if defined(__linux__) && defined(__GLIBC__)
#if defined(__x86_64__)
__asm__(".symver dlsym,dlsym@GLIBC_2.2.5");
#elif defined(__aarch64__)
__asm__(".symver dlsym,dlsym@GLIBC_2.17");
#endif
#endif

namespace hotpair::datalink {
namespace {

constexpr std::uint32_t kExiting = 1U << 31;
// The number of guards, and kExiting.
std::atomic<std::uint32_t> guards{0};

void await_guards() {
  guards.fetch_or(kExiting);
  while (guards.load() != kExiting) ::sched_yield();
}

template <typename Function>
bool find(Function*& function, const char* name) noexcept {
  function = reinterpret_cast<Function*>(::dlsym(RTLD_DEFAULT, name));
  return function != nullptr;
}

std::optional<OpenSsl> find_all() noexcept {
  OpenSsl found;
#define HOTPAIR_OPENSSL(result, name, parameters) \
  if (!find(found.name, #name)) return std::nullopt;
#include "datalink/openssl.def"
  if (found.OpenSSL_version_num() >> 28 != 3) return std::nullopt;
  // This initializes OpenSSL, whose exit handler therefore runs after ours.
  found.ERR_clear_error();
  if (std::atexit(&await_guards) != 0) return std::nullopt;
  return found;
}

}  // namespace

const OpenSsl* openssl() noexcept {
  static const std::optional<OpenSsl> library = find_all();
  return library ? &*library : nullptr;
}

ExitGuard::ExitGuard() noexcept : is_exiting_((guards.fetch_add(1) & kExiting) != 0) {}

ExitGuard::~ExitGuard() { guards.fetch_sub(1); }

}  // namespace hotpair::datalink
