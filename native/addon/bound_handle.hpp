// A C++ object for JavaScript whose methods are bound to it and ignore their receiver.
//
// Unlike Handle<T>, a call needs no type tag check and no unwrapping. It also uses only the C
// functions of Node-API: while V8 terminates a script, calls can fail, and node-addon-api would
// abort the process when it cannot create the error for that.
#pragma once

#include <array>
#include <initializer_list>
#include <memory>
#include <optional>
#include <utility>

#include "addon/napi_clean.hpp"
#include "base/result.hpp"
#include "base/shared_ptr.hpp"

namespace hotpair::addon {

struct BoundCall {
  napi_env env;
  // Missing ones are undefined.
  std::array<napi_value, 5> arguments;
};

// T has a static kClosedMessage. It is destroyed by the method `close`, or else once all methods
// are garbage or the environment ends. Node.js runs those finalizers outside of any method.
template <typename T>
class BoundHandle {
 public:
  struct Method {
    const char* name;
    napi_callback callback;
  };

  template <auto kMethod>
  static Method method(const char* name) {
    return {name, &call<kMethod>};
  }

  // Constructs a T from `arguments`. Returns null if Node-API fails.
  template <typename... Arguments>
  static napi_value open(napi_env env, std::initializer_list<Method> methods,
                         const Arguments&... arguments) {
    const Owner owner;
    owner->emplace(arguments...);
    napi_value object = nullptr;
    if (napi_create_object(env, &object) != napi_ok) return nullptr;
    for (const Method& each : methods) {
      if (!bind(env, object, each, owner)) return nullptr;
    }
    return bind(env, object, {"close", &close}, owner) ? object : nullptr;
  }  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the finalizers own it now.

 private:
  using Owner = SharedPtr<std::optional<T>>;

  static bool bind(napi_env env, napi_value object, Method method, const Owner& owner) {
    napi_value function = nullptr;
    const napi_status status = napi_create_function(env, method.name, NAPI_AUTO_LENGTH,
                                                    method.callback, &*owner, &function);
    if (status != napi_ok) return false;
    Owner* share = std::make_unique<Owner>(owner).release();
    if (napi_add_finalizer(env, function, share, &collect, nullptr, nullptr) != napi_ok) {
      collect(env, share, nullptr);
      return false;
    }
    return napi_set_named_property(env, object, method.name, function) == napi_ok;
  }

  static void collect(napi_env, void* share, void*) {
    std::default_delete<Owner>()(static_cast<Owner*>(share));
  }

  template <auto kMethod>
  static napi_value call(napi_env env, napi_callback_info info) {
    BoundCall bound{env, {}};
    std::size_t count = bound.arguments.size();
    void* data = nullptr;
    if (napi_get_cb_info(env, info, &count, bound.arguments.data(), nullptr, &data) != napi_ok) {
      return nullptr;
    }
    auto& object = *static_cast<std::optional<T>*>(data);
    if (object) return ((*object).*kMethod)(bound);
    napi_throw_error(env, error_name(ErrorCode::kClosed), T::kClosedMessage);
    return nullptr;
  }

  static napi_value close(napi_env env, napi_callback_info info) {
    void* data = nullptr;
    if (napi_get_cb_info(env, info, nullptr, nullptr, nullptr, &data) == napi_ok) {
      static_cast<std::optional<T>*>(data)->reset();
    }
    return nullptr;
  }
};

}  // namespace hotpair::addon
