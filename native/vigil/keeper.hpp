// Keeper: a sleeping task that shares this process's address space and nothing else.
//
// Linux frees a dead process's memory before it closes the sockets, which takes 25 to 100 µs per
// MiB. While the keeper refers to that memory, the kernel skips this step, so the peer and all
// clients see their connections end at once. The keeper exits shortly afterwards and the memory is
// freed then.
//
// The keeper has no descriptors, blocks all signals and runs no libc code. A seccomp filter limits
// it to waiting and exiting, so its credentials are useless to code that overwrites its stack. It
// does not give those credentials up: a less privileged task could be traced by processes that must
// not reach the owner's memory.
#pragma once

#include <memory>

#include "base/mapped_region.hpp"
#include "base/result.hpp"
#include "vigil/vow.hpp"

namespace hotpair::vigil {

class Keeper {
 public:
  // Fails with kNative if the system lacks or forbids a step; nothing is left running then.
  // thread: any; the same for all below
  static Result<std::unique_ptr<Keeper>> start();

  // For start() only.
  explicit Keeper(MappedRegion memory) noexcept;
  // Ends and reaps the task.
  ~Keeper();
  Keeper(const Keeper&) = delete;
  Keeper& operator=(const Keeper&) = delete;

  // The task's process ID, or 0 once it has been killed.
  int pid() const noexcept;

 private:
  Result<void> launch() noexcept;

  // The words that both sides use, followed by the task's stack.
  MappedRegion memory_;
  // The kernel marks this futex when the process ends or calls execve().
  std::unique_ptr<Vow> vow_;
  int pid_ = 0;
};

}  // namespace hotpair::vigil
