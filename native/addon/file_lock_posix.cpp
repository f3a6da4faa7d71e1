// `tryLock` in lib/native/binding.ts. Node.js has no flock(2).
#include <sys/file.h>

#include <cerrno>
#include <climits>

#include "addon/addon.hpp"
#include "addon/args.hpp"

namespace hotpair::addon {
namespace {

Napi::Value try_lock(const Napi::CallbackInfo& info) {
  const auto descriptor = whole_argument(info, 0, 0, INT_MAX);
  if (!descriptor) return {};
  const bool is_locked = ::flock(static_cast<int>(*descriptor), LOCK_EX | LOCK_NB) == 0;
  const int result = is_locked ? 0 : errno;
  return Napi::Number::New(info.Env(), result);
}

}  // namespace

void register_file_lock(Napi::Env env, Napi::Object exports) {
  exports["tryLock"] = Napi::Function::New<try_lock>(env, "tryLock");
}

}  // namespace hotpair::addon
