// WatchdogHandle in lib/native/binding.ts. The end of the environment destroys an open handle.
#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "addon/addon.hpp"
#include "addon/args.hpp"
#include "addon/crash_report.hpp"
#include "addon/handle.hpp"
#include "addon/js_error.hpp"
#include "vigil/call_watchdog.hpp"

// Node-API cannot interrupt JavaScript. These members of v8::Isolate are the same in all supported
// versions of Node.js. They are weak, so the addon also loads in a runtime that lacks them.
#if defined(__APPLE__)
#define HOTPAIR_V8(name) __asm__("_" name) __attribute__((weak_import, visibility("default")))
#else
#define HOTPAIR_V8(name) __asm__(name) __attribute__((weak, visibility("default")))
#endif

namespace hotpair::addon {

void* current_isolate() HOTPAIR_V8("_ZN2v87Isolate10GetCurrentEv");
void terminate_execution(void* isolate) HOTPAIR_V8("_ZN2v87Isolate18TerminateExecutionEv");
void cancel_termination(void* isolate) HOTPAIR_V8("_ZN2v87Isolate24CancelTerminateExecutionEv");

namespace {

using vigil::CallWatchdog;
using vigil::CallWords;

class WatchdogObject final {
 public:
  static constexpr const char* kClassName = "WatchdogHandle";

  WatchdogObject(Napi::Object words, CallWatchdog::Options options)
      : words_(Napi::Persistent(words)), isolate_(options.context), watchdog_(std::move(options)) {}

  CallWatchdog& watchdog() noexcept { return watchdog_; }

  // A termination unwinds JavaScript only up to this native frame. It is cancelled here, also if it
  // came just after the function had returned.
  Napi::Value run(const Napi::CallbackInfo& info) {
    const Napi::Env env = info.Env();
    if (!info[0].IsFunction()) {
      Napi::TypeError::New(env, "argument 0 must be a function").ThrowAsJavaScriptException();
      return {};
    }
    napi_value ignored = nullptr;
    if (isolate_ != nullptr) watchdog_.allow_interrupt();
    napi_call_function(env, info.This(), info[0], 0, nullptr, &ignored);
    const bool is_interrupted = watchdog_.forbid_interrupt();
    if (is_interrupted) {
      cancel_termination(isolate_);
      napi_get_and_clear_last_exception(env, &ignored);
    }
    return Napi::Boolean::New(env, !is_interrupted);
  }

  Napi::Value defer(const Napi::CallbackInfo& info) {
    return Napi::Boolean::New(info.Env(), watchdog_.defer_interrupt());
  }

  Napi::Value resume(const Napi::CallbackInfo&) {
    watchdog_.resume_interrupt();
    return {};
  }

  Napi::Value close(const Napi::CallbackInfo&) {
    watchdog_.stop();
    return {};
  }

 private:
  Napi::ObjectReference words_;
  // Null if the runtime cannot be interrupted.
  void* isolate_;
  // Last, so that its thread ends before the words are released.
  CallWatchdog watchdog_;
};

Napi::Value open_watchdog(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const auto words = words_argument(info, 0);
  if (!words) return {};
  if (words->size_bytes() != sizeof(CallWords) || !info[1].IsArray() || !info[2].IsString() ||
      !info[3].IsString()) {
    Napi::TypeError::New(env, "invalid arguments of openWatchdog").ThrowAsJavaScriptException();
    return {};
  }
  const auto list = info[1].As<Napi::Array>();
  std::vector<std::string> labels;
  for (std::uint32_t at = 0; at < list.Length(); ++at) {
    const Napi::Value label = list.Get(at);
    labels.push_back(label.IsString() ? label.As<Napi::String>().Utf8Value() : "");
  }
  const bool has_v8 = &current_isolate != nullptr && &terminate_execution != nullptr &&
                      &cancel_termination != nullptr;
  CallWatchdog::Options options{
      .words = reinterpret_cast<const CallWords*>(words->data()),
      .labels = std::move(labels),
      .note_path = info[2].As<Napi::String>().Utf8Value(),
      .note_prefix = info[3].As<Napi::String>().Utf8Value(),
      .interrupt = &terminate_execution,
      .context = has_v8 ? current_isolate() : nullptr,
      .on_growth = &CrashReport::send_growth,
  };
  auto object = std::make_unique<WatchdogObject>(info[0].As<Napi::Object>(), std::move(options));
  if (const auto error = object->watchdog().start()) {
    throw_error(env, *error);
    return {};
  }
  return Handle<WatchdogObject>::open(env, AddonData::of(env).watchdog_class, std::move(object));
}

}  // namespace

void register_watchdog(Napi::Env env, Napi::Object exports, Napi::Object facts) {
  using Class = Handle<WatchdogObject>;
  AddonData::of(env).watchdog_class =
      Class::define(env, {
                             Class::method<&WatchdogObject::run>("run"),
                             Class::method<&WatchdogObject::defer>("defer"),
                             Class::method<&WatchdogObject::resume>("resume"),
                             Class::method<&WatchdogObject::close>("close"),
                         });
  exports["openWatchdog"] = Napi::Function::New<open_watchdog>(env, "openWatchdog");
  Napi::Object indexes = Napi::Object::New(env);
  const auto add = [&](const char* name, std::size_t offset) {
    indexes[name] = static_cast<std::uint32_t>(offset / sizeof(SharedWord));
  };
  add("ticket", offsetof(CallWords, ticket));
  add("label", offsetof(CallWords, label));
  add("high", offsetof(CallWords, high));
  add("low", offsetof(CallWords, low));
  add("hangAfterMs", offsetof(CallWords, hang_after_ms));
  add("exemptMs", offsetof(CallWords, exempt_ms));
  add("count", sizeof(CallWords));
  indexes.Freeze();
  facts["callWords"] = indexes;
}

}  // namespace hotpair::addon
