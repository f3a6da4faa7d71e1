// `reapOrphans`, `exitNow` and `exitOnSignal` in lib/native/binding.ts: what Node.js lacks to be
// process 1, and to end at a signal while its event loop is blocked.
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include <atomic>
#include <cstdint>

#include "addon/addon.hpp"
#include "addon/args.hpp"
#include "base/check.hpp"
#include "base/clock.hpp"

namespace hotpair::addon {
namespace {

// Orphans become children of the main thread. Those of other threads belong to a worker's loop.
#ifdef __WNOTHREAD
constexpr int kOwnZombies = WEXITED | WNOHANG | __WNOTHREAD;
#else
constexpr int kOwnZombies = WEXITED | WNOHANG;
#endif

// The first zombie, which stays one, or 0. A keeper has no exit signal and is not seen.
pid_t peek_zombie() noexcept {
  siginfo_t zombie{};
  return ::waitid(P_ALL, 0, &zombie, kOwnZombies | WNOWAIT) == 0 ? zombie.si_pid : 0;
}

bool is_awaited_by(uv_loop_t* loop, pid_t pid) noexcept {
  struct Search {
    pid_t pid;
    bool is_found;
  } search{pid, false};
  const auto visit = [](uv_handle_t* handle, void* data) {
    if (uv_handle_get_type(handle) != UV_PROCESS || uv_is_active(handle) == 0) return;
    auto* wanted = static_cast<Search*>(data);
    if (uv_process_get_pid(reinterpret_cast<uv_process_t*>(handle)) == wanted->pid) {
      wanted->is_found = true;
    }
  };
  uv_walk(loop, visit, &search);
  return search.is_found;
}

Napi::Value reap_orphans(const Napi::CallbackInfo& info) {
  uv_loop_t* loop = nullptr;
  CHECK(napi_get_uv_event_loop(info.Env(), &loop) == napi_ok);
  pid_t pid = peek_zombie();
  for (; pid != 0 && !is_awaited_by(loop, pid); pid = peek_zombie()) {
    siginfo_t reaped{};
    if (::waitid(P_PID, static_cast<id_t>(pid), &reaped, kOwnZombies) != 0) break;
  }
  return Napi::Boolean::New(info.Env(), pid == 0);
}

Napi::Value exit_now(const Napi::CallbackInfo& info) {
  const auto code = whole_argument(info, 0, 0, 255);
  if (!code) return {};
  ::_exit(static_cast<int>(*code));
}

constexpr std::uint64_t kMaxIgnoreMs = 60'000;
constexpr std::int64_t kNanosPerMs = 1'000'000;

// Monotonic time in ns. Written by exit_on_signal, and read by the handler on any thread.
std::atomic<std::int64_t> ignore_until{0};

void on_stop_signal(int number) {
  if (monotonic_nanos() < ignore_until.load(std::memory_order_seq_cst)) return;
  ::signal(number, SIG_DFL);
  ::kill(::getpid(), number);
  // Process 1 survives that.
  ::_exit(128 + number);
}

Napi::Value exit_on_signal(const Napi::CallbackInfo& info) {
  const auto ignore_ms = whole_argument(info, 0, 0, kMaxIgnoreMs);
  if (!ignore_ms) return {};
  ignore_until.store(monotonic_nanos() + static_cast<std::int64_t>(*ignore_ms) * kNanosPerMs,
                     std::memory_order_seq_cst);
  struct sigaction action{};
  action.sa_handler = on_stop_signal;
  action.sa_flags = SA_RESTART | SA_NODEFER;
  CHECK(::sigaction(SIGTERM, &action, nullptr) == 0);
  CHECK(::sigaction(SIGINT, &action, nullptr) == 0);
  return {};
}

}  // namespace

void register_process_one(Napi::Env env, Napi::Object exports) {
  exports["reapOrphans"] = Napi::Function::New<reap_orphans>(env, "reapOrphans");
  exports["exitNow"] = Napi::Function::New<exit_now>(env, "exitNow");
  exports["exitOnSignal"] = Napi::Function::New<exit_on_signal>(env, "exitOnSignal");
}

}  // namespace hotpair::addon
