// `openLink` and its `LinkHandle` (lib/ports/link.ts): a DataLink on the event loop.
//
// libuv watches the socket, and the link's thread wakes the loop through an async handle. Either
// makes one call into JavaScript, without arguments.
#include <uv.h>

#include <algorithm>
#include <climits>
#include <memory>
#include <utility>

#include "addon/addon.hpp"
#include "addon/args.hpp"
#include "addon/bound_handle.hpp"
#include "addon/js_error.hpp"
#include "datalink/data_link.hpp"

namespace hotpair::addon {
namespace {

// Deletes itself after `close`, once libuv has released its handles.
class LinkDriver {
 public:
  // `*holder` points to the driver until it closes.
  static Result<void> open(const Napi::Function& callback, datalink::LinkOptions options,
                           LinkDriver** holder) {
    auto made = std::make_unique<LinkDriver>();
    made->env_ = callback.Env();
    options.owner = &made->async_;
    options.wake_owner = [](void* async) { uv_async_send(static_cast<uv_async_t*>(async)); };
    auto link = datalink::DataLink::open(options);
    if (!link.ok()) return link.error();
    made->link_ = std::move(link).value();
    uv_loop_t* loop = nullptr;
    CHECK(napi_get_uv_event_loop(made->env_, &loop) == napi_ok);
    const int status = uv_poll_init(loop, &made->poll_, made->link_->descriptor());
    if (status != 0) return Error{ErrorCode::kNative, "watching the data link", -status};
    *holder = made.release();
    (*holder)->start(loop, callback, holder);
    return {};
  }

  datalink::DataLink& link() noexcept { return *link_; }

  // Call after each use of the link that may change its interest.
  void watch() noexcept {
    const datalink::Interest interest = link_->interest();
    if (interest.is_due) uv_async_send(&async_);
    const int events =
        (interest.readable ? UV_READABLE : 0) | (interest.writable ? UV_WRITABLE : 0);
    if (std::exchange(events_, events) == events) return;
    CHECK((events == 0 ? uv_poll_stop(&poll_) : uv_poll_start(&poll_, events, &on_poll)) == 0);
  }

  // Idempotent.
  void close() noexcept {
    if (link_ == nullptr) return;
    *holder_ = nullptr;
    // The socket must outlast the poll handle, and the async handle the thread.
    uv_close(reinterpret_cast<uv_handle_t*>(&poll_), &on_closed);
    link_.reset();
    uv_close(reinterpret_cast<uv_handle_t*>(&async_), &on_closed);
    napi_delete_reference(env_, callback_);
  }

 private:
  void start(uv_loop_t* loop, napi_value callback, LinkDriver** holder) noexcept {
    holder_ = holder;
    const auto on_wake = [](uv_async_t* async) { static_cast<LinkDriver*>(async->data)->call(); };
    const auto on_cleanup = [](napi_async_cleanup_hook_handle, void* self) {
      static_cast<LinkDriver*>(self)->close();
    };
    // It needs no descriptor, because the loop has async handles already.
    CHECK(uv_async_init(loop, &async_, on_wake) == 0);
    poll_.data = async_.data = this;
    CHECK(napi_create_reference(env_, callback, 1, &callback_) == napi_ok);
    CHECK(napi_add_async_cleanup_hook(env_, on_cleanup, this, &hook_) == napi_ok);
    watch();
  }

  static void on_poll(uv_poll_t* poll, int status, int) {
    auto& self = *static_cast<LinkDriver*>(poll->data);
    // libuv stops the handle at an error, although data may remain to be read.
    if (status != 0) self.events_ = 0;
    self.call();
  }

  void call() noexcept {
    napi_handle_scope scope = nullptr;
    if (link_ == nullptr || napi_open_handle_scope(env_, &scope) != napi_ok) return;
    napi_value function = nullptr;
    napi_value error = nullptr;
    bool has_thrown = false;
    if (napi_get_reference_value(env_, callback_, &function) == napi_ok &&
        napi_make_callback(env_, nullptr, function, function, 0, nullptr, nullptr) != napi_ok &&
        napi_is_exception_pending(env_, &has_thrown) == napi_ok && has_thrown &&
        napi_get_and_clear_last_exception(env_, &error) == napi_ok) {
      napi_fatal_exception(env_, error);
    }
    napi_close_handle_scope(env_, scope);
  }

  static void on_closed(uv_handle_t* handle) {
    auto* self = static_cast<LinkDriver*>(handle->data);
    if (--self->open_handles_ > 0) return;
    const std::unique_ptr<LinkDriver> last(self);
    CHECK(napi_remove_async_cleanup_hook(self->hook_) == napi_ok);
  }

  napi_env env_ = nullptr;
  napi_ref callback_ = nullptr;
  napi_async_cleanup_hook_handle hook_ = nullptr;
  LinkDriver** holder_ = nullptr;
  std::unique_ptr<datalink::DataLink> link_;
  uv_poll_t poll_{};
  uv_async_t async_{};
  int events_ = 0;
  int open_handles_ = 2;
};

// The first argument, if it is a typed array of that type with at least `least` elements.
template <typename Element, napi_typedarray_type kType>
std::optional<std::span<Element>> elements_of(const BoundCall& call, std::size_t least) {
  napi_typedarray_type type{};
  std::size_t count = 0;
  void* data = nullptr;
  const napi_status status =
      napi_get_typedarray_info(call.env, call.arguments[0], &type, &count, &data, nullptr, nullptr);
  if (status == napi_ok && type == kType && count >= least) {
    return std::span(static_cast<Element*>(data), count);
  }
  napi_throw_type_error(call.env, nullptr, "the data link got the wrong kind of array");
  return std::nullopt;
}

// The methods get the link, and return a number.
using LinkMethod = std::int64_t (*)(datalink::DataLink&, const BoundCall&);

std::int64_t read_link(datalink::DataLink& link, const BoundCall& call) {
  const auto room = elements_of<std::uint8_t, napi_uint8_array>(call, 1);
  if (!room) return 0;
  const auto [bytes, end] = link.read(*room);
  return static_cast<std::int64_t>(bytes) - static_cast<std::int64_t>(end);
}

std::int64_t write_link(datalink::DataLink& link, const BoundCall& call) {
  const auto bytes = elements_of<std::uint8_t, napi_uint8_array>(call, 0);
  if (!bytes) return 0;
  const auto [count, is_flushed] = link.write(*bytes);
  return is_flushed ? -1 : static_cast<std::int64_t>(count);
}

std::int64_t delegate_link(datalink::DataLink& link, const BoundCall& call) {
  const auto numbers = elements_of<double, napi_float64_array>(call, 9);
  if (!numbers) return 0;
  const auto at = [values = *numbers](std::size_t index) {
    constexpr auto kMost = static_cast<double>(kMaxSafeInteger);
    const double value = values[index];
    return value >= -kMost && value <= kMost ? static_cast<std::int64_t>(value) : 0;
  };
  const auto acked = link.delegate({at(0), at(1), at(2), at(3), at(4), at(5), at(6), at(7), at(8)});
  return acked ? acked->frame : -1;
}

std::int64_t revoke_link(datalink::DataLink& link, const BoundCall& call) {
  const auto numbers = elements_of<double, napi_float64_array>(call, 2);
  if (!numbers) return 0;
  const datalink::Acknowledged acked = link.revoke();
  (*numbers)[0] = static_cast<double>(acked.frame);
  (*numbers)[1] = static_cast<double>(acked.progress);
  return acked.position;
}

std::int64_t end_link_output(datalink::DataLink& link, const BoundCall&) {
  link.end_output();
  return 0;
}

template <auto kGetter>
std::int64_t link_getter(datalink::DataLink& link, const BoundCall&) {
  return (link.*kGetter)();
}

class LinkObject {
 public:
  static constexpr const char* kClosedMessage = "the data link is closed";

  LinkObject(const Napi::Function& callback, const datalink::LinkOptions& options,
             Result<void>* result) {
    *result = LinkDriver::open(callback, options, &driver_);
  }
  ~LinkObject() {
    if (driver_ != nullptr) driver_->close();
  }
  LinkObject(const LinkObject&) = delete;
  LinkObject& operator=(const LinkObject&) = delete;

  template <LinkMethod kMethod>
  static auto method(const char* name) {
    return BoundHandle<LinkObject>::method<&LinkObject::call<kMethod>>(name);
  }

 private:
  template <LinkMethod kMethod>
  napi_value call(const BoundCall& bound) {
    if (driver_ == nullptr) return nullptr;
    const std::int64_t number = kMethod(driver_->link(), bound);
    driver_->watch();
    napi_value result = nullptr;
    napi_create_int64(bound.env, number, &result);
    return result;
  }

  // Null once the environment ends.
  LinkDriver* driver_ = nullptr;
};

std::optional<datalink::LinkOptions> link_options(const Napi::CallbackInfo& info) {
  const auto socket = whole_argument(info, 0, 0, INT_MAX);
  const auto limit = socket ? whole_argument(info, 1, 1, INT_MAX / 4) : std::nullopt;
  const auto types = limit ? bytes_argument(info, 2) : std::nullopt;
  const auto key = types ? bytes_argument(info, 3) : std::nullopt;
  const auto renewal = key ? whole_argument(info, 6, 1, INT_MAX) : std::nullopt;
  if (!socket || !limit || !types || !key || !renewal) return std::nullopt;
  datalink::TlsOptions tls{};
  tls.renewal_bytes = static_cast<std::uint64_t>(*renewal);
  const bool is_key_valid = key->empty() || key->size() == tls.key.size();
  if (!is_key_valid || !info[4].IsBoolean() || !info[5].IsFunction()) {
    Napi::TypeError::New(info.Env(), "the data link's options are malformed")
        .ThrowAsJavaScriptException();
    return std::nullopt;
  }
  datalink::LinkOptions options;
  options.socket = static_cast<int>(*socket);
  options.max_body_bytes = *limit;
  for (const std::uint8_t type : *types) {
    if (type < 64) options.stream_types |= std::uint64_t{1} << type;
  }
  std::copy(key->begin(), key->end(), tls.key.begin());
  tls.is_client = info[4].As<Napi::Boolean>().Value();
  if (!key->empty()) options.tls = tls;
  return options;
}

Napi::Value open_link(const Napi::CallbackInfo& info) {
  using datalink::DataLink;
  const auto options = link_options(info);
  if (!options) return {};
  Result<void> result;
  napi_value object = BoundHandle<LinkObject>::open(
      info.Env(),
      {LinkObject::method<read_link>("read"), LinkObject::method<write_link>("write"),
       LinkObject::method<delegate_link>("delegate"), LinkObject::method<revoke_link>("revoke"),
       LinkObject::method<link_getter<&DataLink::hurry>>("hurry"),
       LinkObject::method<end_link_output>("endOutput"),
       LinkObject::method<link_getter<&DataLink::answered_ask>>("answeredAsk"),
       LinkObject::method<link_getter<&DataLink::os_error>>("errno")},
      info[5].As<Napi::Function>(), *options, &result);
  if (!result.ok()) throw_error(info.Env(), result.error());
  return {info.Env(), object};
}

Napi::Value has_tls(const Napi::CallbackInfo& info) {
  return Napi::Boolean::New(info.Env(), datalink::openssl() != nullptr);
}

}  // namespace

void register_link(Napi::Env env, Napi::Object exports) {
  exports["openLink"] = Napi::Function::New<open_link>(env, "openLink");
  exports["hasTls"] = Napi::Function::New<has_tls>(env, "hasTls");
}

}  // namespace hotpair::addon
