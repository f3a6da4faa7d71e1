// The threads that make an environment's file calls, so that storage never waits behind the
// application's work in the pool of libuv. lib/native/disk-threads.ts assigns the calls.
#pragma once

#include <array>
#include <memory>
#include <optional>

#include "addon/doorbell.hpp"
#include "addon/napi_clean.hpp"
#include "base/shared_word.hpp"
#include "base/thread.hpp"
#include "disk/file_call.hpp"

namespace hotpair::addon {

// Makes one call at a time. It keeps the process alive until that is answered.
class DiskThread {
 public:
  explicit DiskThread(napi_env env) noexcept : env_(env) {}
  ~DiskThread() { end(); }
  DiskThread(const DiskThread&) = delete;
  DiskThread(DiskThread&&) = delete;
  DiskThread& operator=(const DiskThread&) = delete;
  DiskThread& operator=(DiskThread&&) = delete;

  Result<void> open();
  [[nodiscard]] bool is_idle() const noexcept;
  // Requires: idle. `parts` keeps the call's memory alive.
  void start(disk::FileCall call, const Napi::Object& parts, const Napi::Function& done);
  // Calls `done` if the call has ended.
  void answer(Napi::Env env);

 private:
  static void run(void* self);
  // Waits for the running call. Idempotent.
  void end() noexcept;
  static void on_cleanup(void* self);

  napi_env env_;
  Doorbell bell_;
  std::optional<Thread> thread_;
  // `call_` belongs to the thread in the phase kRunning, and otherwise to JavaScript.
  SharedWord phase_{0};
  disk::FileCall call_;
  Napi::ObjectReference parts_;
  Napi::FunctionReference done_;
};

// Each starts with its first call.
struct DiskThreads {
  static constexpr std::size_t kCount = 16;
  std::array<std::unique_ptr<DiskThread>, kCount> threads;
};

}  // namespace hotpair::addon
