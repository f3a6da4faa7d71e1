// `callFile` in lib/native/binding.ts; see disk_threads.hpp.
#include "addon/disk_threads.hpp"

#include <climits>
#include <utility>

#include "addon/addon.hpp"
#include "addon/args.hpp"
#include "addon/js_error.hpp"

namespace hotpair::addon {
namespace {

// Each store of a phase is a release, whose partner is the acquiring load on the other thread.
constexpr std::uint32_t kIdle = 0;
constexpr std::uint32_t kRunning = 1;
constexpr std::uint32_t kDone = 2;
constexpr std::uint32_t kEnded = 3;

constexpr Nanos kLongestSleep = Nanos::millis(3'600'000);

void on_ring(napi_env env) {
  const Napi::Env wrapped(env);
  for (const auto& thread : AddonData::of(env).disk_threads->threads) {
    if (thread != nullptr && !wrapped.IsExceptionPending()) thread->answer(wrapped);
  }
}

Napi::Value result_of(Napi::Env env, const disk::FileCall& call) {
  const bool has_facts =
      call.operation == disk::Operation::kOpen || call.operation == disk::Operation::kStat;
  if (!has_facts && call.operation != disk::Operation::kList) {
    return Napi::Number::New(env, static_cast<double>(call.result));
  }
  const Napi::Array list = Napi::Array::New(env);
  const auto add = [&list](const Napi::Value& value) { list.Set(list.Length(), value); };
  for (const std::string& name : call.names) add(Napi::String::New(env, name));
  if (!has_facts) return list;
  add(Napi::Number::New(env, static_cast<double>(call.result)));
  add(Napi::BigInt::New(env, call.facts.device));
  add(Napi::BigInt::New(env, call.facts.inode));
  add(Napi::Number::New(env, static_cast<double>(call.facts.size)));
  add(Napi::BigInt::New(env, call.birth_ns));
  return list;
}

std::nullopt_t refuse(Napi::Env env) {
  Napi::TypeError::New(env, "the file call is malformed").ThrowAsJavaScriptException();
  return std::nullopt;
}

// -1 unless `value` is a number from 0 to `most`.
std::int64_t whole_of(const Napi::Value& value, std::int64_t most) {
  const std::int64_t number = value.IsNumber() ? value.As<Napi::Number>().Int64Value() : -1;
  return number <= most ? number : -1;
}

std::optional<disk::FileCall> call_argument(const Napi::CallbackInfo& info) {
  if (!info[1].IsArray() || !info[2].IsFunction()) return refuse(info.Env());
  const auto fields = info[1].As<Napi::Array>();
  const std::int64_t operation = whole_of(fields.Get(0U), disk::kOperations - 1);
  const std::int64_t fd = whole_of(fields.Get(1U), INT_MAX);
  const std::int64_t number = whole_of(fields.Get(2U), kMaxSafeInteger);
  const Napi::Value path = fields.Get(3U);
  const Napi::Value target = fields.Get(4U);
  const Napi::Value list = fields.Get(5U);
  if (operation < 0 || fd < 0 || number < 0) return refuse(info.Env());
  if (!path.IsString() || !target.IsString() || !list.IsArray()) return refuse(info.Env());
  disk::FileCall call;
  call.operation = static_cast<disk::Operation>(operation);
  call.fd = static_cast<int>(fd);
  call.number = number;
  call.path = path.As<Napi::String>().Utf8Value();
  call.target = target.As<Napi::String>().Utf8Value();
  if ((call.path + call.target).find('\0') != std::string::npos) return refuse(info.Env());
  const auto parts = list.As<Napi::Array>();
  for (std::uint32_t index = 0, count = parts.Length(); index < count; ++index) {
    const auto bytes = bytes_of(info.Env(), parts.Get(index));
    if (!bytes) return refuse(info.Env());
    call.parts.push_back(*bytes);
  }
  return call;
}

void call_file(const Napi::CallbackInfo& info) {
  const auto index = whole_argument(info, 0, 0, DiskThreads::kCount - 1);
  auto call = index ? call_argument(info) : std::nullopt;
  if (!index || !call) return;
  auto& thread = std::span(AddonData::of(info.Env()).disk_threads->threads)[*index];
  if (thread == nullptr) {
    auto created = std::make_unique<DiskThread>(info.Env());
    const Result<void> opened = created->open();
    if (!opened.ok()) {
      throw_error(info.Env(), opened.error());
      return;
    }
    thread = std::move(created);
  }
  if (thread->is_idle()) {
    thread->start(std::move(*call), info[1].As<Napi::Object>(), info[2].As<Napi::Function>());
  } else {
    refuse(info.Env());
  }
}

}  // namespace

Result<void> DiskThread::open() {
  if (!bell_.open(env_, &on_ring)) return Error{ErrorCode::kNative, "opening a doorbell"};
  Result<Thread> started = Thread::start("hotpair-disk", &run, this);
  if (!started.ok()) {
    bell_.close();
    return started.error();
  }
  thread_.emplace(std::move(started).value());
  // After the doorbell's own hook, so that this one runs first.
  CHECK(napi_add_env_cleanup_hook(env_, &on_cleanup, this) == napi_ok);
  return {};
}

bool DiskThread::is_idle() const noexcept { return phase_.load() == kIdle; }

void DiskThread::start(disk::FileCall call, const Napi::Object& parts, const Napi::Function& done) {
  call_ = std::move(call);
  parts_ = Napi::Persistent(parts);
  done_ = Napi::Persistent(done);
  bell_.keep_alive(env_, true);
  phase_.store(kRunning);
  wake_all(phase_);
}

void DiskThread::answer(Napi::Env env) {
  if (phase_.load() != kDone) return;
  const Napi::Function done = done_.Value();
  const Napi::Value error = Napi::Number::New(env, call_.error);
  const Napi::Value result = result_of(env, call_);
  done_.Reset();
  parts_.Reset();
  bell_.keep_alive(env_, false);
  phase_.store(kIdle);
  done.Call({error, result});
}

void DiskThread::run(void* self) {
  DiskThread& own = *static_cast<DiskThread*>(self);
  for (;;) {
    std::uint32_t phase = own.phase_.load();
    if (phase == kEnded) return;
    if (phase != kRunning) {
      wait_on(own.phase_, phase, kLongestSleep);
      continue;
    }
    disk::perform(own.call_);
    if (own.phase_.compare_exchange_strong(phase, kDone)) {
      own.bell_.ring();
    }
  }
}

void DiskThread::end() noexcept {
  if (!thread_) return;
  phase_.store(kEnded);
  wake_all(phase_);
  thread_->join();
  thread_.reset();
  bell_.close();
  done_.Reset();
  parts_.Reset();
  static_cast<void>(napi_remove_env_cleanup_hook(env_, &on_cleanup, this));
}

void DiskThread::on_cleanup(void* self) { static_cast<DiskThread*>(self)->end(); }

void register_disk(Napi::Env env, Napi::Object exports, Napi::Object facts) {
  AddonData::of(env).disk_threads = std::make_unique<DiskThreads>();
  exports["callFile"] = Napi::Function::New<call_file>(env, "callFile");
  facts["diskThreads"] = Napi::Number::New(env, DiskThreads::kCount);
}

}  // namespace hotpair::addon
