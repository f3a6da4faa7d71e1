// See keeper.hpp.
#include <utility>

#include "vigil/keeper.hpp"

#if defined(__linux__) && (defined(__x86_64__) || defined(__aarch64__))

#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstdint>
#include <cstring>

#include "base/clock.hpp"

// The task shares the starting thread's thread-local storage, so its code must use neither errno,
// nor a stack canary, nor a sanitizer's runtime. It calls only functions with this attribute.
#if defined(__clang__)
#define KEEPER_CODE __attribute__((no_stack_protector, disable_sanitizer_instrumentation))
#else
#define KEEPER_CODE \
  __attribute__((no_stack_protector, no_sanitize("address", "thread", "undefined")))
#endif

namespace hotpair::vigil {
namespace {

constexpr std::size_t kMemoryBytes = std::size_t{64} * 1024;
// Bounds the wait for the task to start or to exit. Either takes about 0.1 ms.
constexpr Nanos kTimeout = Nanos::millis(1'000);

// Values of `Words::state`. The kernel writes kExited, however the task ends.
constexpr std::uint32_t kExited = 0;
constexpr std::uint32_t kStarting = 1;
constexpr std::uint32_t kRunning = 2;

struct Words {
  VowWords owner;
  SharedWord state{kStarting};
  // Written by the task before it exits, if a step of its start fails.
  const char* failed_step = "starting the task";
  int os_error = 0;
};

// From the kernel's headers, which a musl toolchain may lack.
constexpr long kCloseRange = 436;
constexpr long kFutexWait = 0;
constexpr long kFutexWake = 1;
constexpr long kSeccompFilterMode = 2;
#if defined(__x86_64__)
constexpr std::uint32_t kArchitecture = 0xc000'003e;
#else
constexpr std::uint32_t kArchitecture = 0xc000'00b7;
#endif

struct FilterInstruction {
  std::uint16_t code;
  std::uint8_t skip_if_true;
  std::uint8_t skip_if_false;
  std::uint32_t operand;
};
constexpr std::uint16_t kLoad = 0x20;
constexpr std::uint16_t kIfEqual = 0x15;
constexpr std::uint16_t kReturn = 0x06;
constexpr FilterInstruction kInstructions[] = {
    {kLoad, 0, 0, 4},  // seccomp_data.arch
    {kIfEqual, 0, 4, kArchitecture},
    {kLoad, 0, 0, 0},  // seccomp_data.nr
    {kIfEqual, 3, 0, SYS_futex},
    {kIfEqual, 2, 0, SYS_restart_syscall},
    {kIfEqual, 1, 0, SYS_exit},
    {kReturn, 0, 0, 0x0005'0000 | EPERM},  // SECCOMP_RET_ERRNO
    {kReturn, 0, 0, 0x7fff'0000},          // SECCOMP_RET_ALLOW
};
constexpr struct {
  unsigned short length;
  const FilterInstruction* instructions;
} kFilter = {std::size(kInstructions), kInstructions};

// How long the task outlives its owner, as a timespec. The owner's other threads must have exited
// by then, or the last of them frees the memory after all.
constexpr long kGrace[2] = {0, 50'000'000};

// Returns the result, or the negated error number.
KEEPER_CODE long call(long number, long a = 0, long b = 0, long c = 0, long d = 0) noexcept {
#if defined(__x86_64__)
  register long r10 __asm__("r10") = d;
  register long r8 __asm__("r8") = 0;
  __asm__ __volatile__("syscall"
                       : "+a"(number)
                       : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8)
                       : "rcx", "r11", "memory");
  return number;
#else
  register long x8 __asm__("x8") = number;
  register long x0 __asm__("x0") = a;
  register long x1 __asm__("x1") = b;
  register long x2 __asm__("x2") = c;
  register long x3 __asm__("x3") = d;
  register long x4 __asm__("x4") = 0;
  __asm__ __volatile__("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
  return x0;
#endif
}

KEEPER_CODE long address(const void* pointer) noexcept { return reinterpret_cast<long>(pointer); }

KEEPER_CODE void require(Words* words, const char* step, long result) noexcept {
  if (result >= 0) return;
  words->failed_step = step;
  words->os_error = static_cast<int>(-result);
  call(SYS_exit, 1);
}

// The task's whole life. It uses compiler builtins, because std::atomic may be instrumented.
KEEPER_CODE void run(Words* words) noexcept {
  auto* const owner = reinterpret_cast<std::uint32_t*>(&words->owner.owner);
  auto* const state = reinterpret_cast<std::uint32_t*>(&words->state);
  require(words, "close_range", call(kCloseRange, 0, UINT32_MAX));
  // With a session of its own, the task survives a kill of the owner's process group.
  require(words, "setsid", call(SYS_setsid));
  call(SYS_chdir, address("/"));
  call(SYS_prctl, PR_SET_NAME, address("hotpair-keeper"));
  require(words, "no_new_privs", call(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1));
  require(words, "seccomp", call(SYS_prctl, PR_SET_SECCOMP, kSeccompFilterMode, address(&kFilter)));
  __atomic_store_n(state, kRunning, __ATOMIC_SEQ_CST);
  call(SYS_futex, address(state), kFutexWake, 1);

  std::uint32_t seen = __atomic_load_n(owner, __ATOMIC_SEQ_CST);
  while ((seen & kThreadMask) != 0) {
    const long result = call(SYS_futex, address(owner), kFutexWait, seen);
    if (result < 0 && result != -EAGAIN && result != -EINTR) break;
    seen = __atomic_load_n(owner, __ATOMIC_SEQ_CST);
  }
  if ((seen & kOwnerDied) != 0) call(SYS_futex, address(owner), kFutexWait, seen, address(kGrace));
  call(SYS_exit, 0);
}

// Starts run(words) on `stack_top`. libc's clone() is avoided because sanitizers treat it as a
// fork. Without an exit signal, the task is invisible to the application's waitpid() and SIGCHLD.
KEEPER_CODE long clone_task(Words* words, void* stack_top) noexcept {
  const long flags = CLONE_VM | CLONE_CHILD_CLEARTID;
#if defined(__x86_64__)
  long result = SYS_clone;
  register void* exit_word __asm__("r10") = &words->state;
  register Words* argument __asm__("r8") = words;
  register void (*body)(Words*) __asm__("r9") = &run;
  __asm__ __volatile__(
      "syscall\n\t"
      "test %%rax, %%rax\n\t"
      "jnz 1f\n\t"
      "xor %%ebp, %%ebp\n\t"
      "mov %%r8, %%rdi\n\t"
      "call *%%r9\n\t"
      "ud2\n"
      "1:"
      : "+a"(result)
      : "D"(flags), "S"(stack_top), "d"(0L), "r"(exit_word), "r"(argument), "r"(body)
      : "rcx", "r11", "cc", "memory");
  return result;
#else
  register long number __asm__("x8") = SYS_clone;
  register long result __asm__("x0") = flags;
  register void* stack __asm__("x1") = stack_top;
  register Words* argument __asm__("x2") = words;
  register void (*body)(Words*) __asm__("x3") = &run;
  register void* exit_word __asm__("x4") = &words->state;
  __asm__ __volatile__(
      "svc 0\n\t"
      "cbnz x0, 1f\n\t"
      "mov x29, xzr\n\t"
      "mov x0, x2\n\t"
      "blr x3\n\t"
      "brk 0\n"
      "1:"
      : "+r"(result)
      : "r"(number), "r"(stack), "r"(argument), "r"(body), "r"(exit_word)
      : "memory");
  return result;
#endif
}

// A filter may answer one of the task's calls with SIGSYS. Before Linux 5.16, that core dump would
// kill every process that shares the address space.
bool could_kill_owner() noexcept {
  if (::prctl(PR_GET_SECCOMP) == 0) return false;
  utsname system{};
  if (::uname(&system) != 0) return true;
  const char* const end = system.release + std::strlen(system.release);
  int major = 0;
  int minor = 0;
  const char* const dot = std::from_chars(system.release, end, major).ptr;
  if (dot != end) std::from_chars(dot + 1, end, minor);
  return std::pair(major, minor) < std::pair(5, 16);
}

Words& words_in(const MappedRegion& memory) noexcept {
  return *reinterpret_cast<Words*>(memory.data());
}

// Returns the state as soon as it is not `state`, or after kTimeout.
std::uint32_t await_change(const Words& words, std::uint32_t state) noexcept {
  const Instant deadline = monotonic_now() + kTimeout;
  while (words.state.load() == state && monotonic_now() < deadline) {
    wait_on(words.state, state, deadline - monotonic_now());
  }
  return words.state.load();
}

}  // namespace

Result<std::unique_ptr<Keeper>> Keeper::start() {
  if (could_kill_owner()) return Error{ErrorCode::kNative, "seccomp before Linux 5.16", ENOTSUP};
  Result<MappedRegion> memory = MappedRegion::open(kMemoryBytes, "allocating the keeper's stack");
  if (!memory.ok()) return memory.error();
  auto keeper = std::make_unique<Keeper>(std::move(memory).value());
  const Result<void> launched = keeper->launch();
  if (!launched.ok()) return launched.error();
  return keeper;
}

Keeper::Keeper(MappedRegion memory) noexcept : memory_(std::move(memory)) {
  std::construct_at(&words_in(memory_));
}

Result<void> Keeper::launch() noexcept {
  Words& words = words_in(memory_);
  Result<std::unique_ptr<Vow>> vow = Vow::make(words.owner);
  if (!vow.ok()) return vow.error();
  vow_ = std::move(vow).value();

  // The task inherits the mask. The system call also blocks the signals that libc reserves.
  const std::uint64_t all = UINT64_MAX;
  std::uint64_t former = 0;
  call(SYS_rt_sigprocmask, SIG_SETMASK, address(&all), address(&former), sizeof all);
  const long pid = clone_task(&words, memory_.data() + memory_.size());
  call(SYS_rt_sigprocmask, SIG_SETMASK, address(&former), 0, sizeof former);
  if (pid < 0) return Error{ErrorCode::kNative, "clone", static_cast<int>(-pid)};
  pid_ = static_cast<int>(pid);

  if (await_change(words, kStarting) == kRunning) return {};
  return Error{ErrorCode::kNative, words.failed_step, words.os_error};
}

Keeper::~Keeper() {
  if (vow_ != nullptr) vow_->release();
  if (pid_ == 0) return;
  const Words& words = words_in(memory_);
  // The released futex is enough, unless somebody has stopped the task.
  if (words.state.load() != kExited) static_cast<void>(::kill(pid_, SIGKILL));
  await_change(words, kStarting);
  if (await_change(words, kRunning) != kExited) {
    // The task may still use its stack, so the mapping is forgotten instead of freed.
    std::construct_at(&memory_);
    return;
  }
  while (::waitpid(pid_, nullptr, static_cast<int>(__WCLONE)) < 0 && errno == EINTR) {
  }
}

int Keeper::pid() const noexcept { return words_in(memory_).state.load() == kExited ? 0 : pid_; }

}  // namespace hotpair::vigil

#else

#include <cerrno>

namespace hotpair::vigil {

Result<std::unique_ptr<Keeper>> Keeper::start() {
  return Error{ErrorCode::kNative, "sharing the address space", ENOTSUP};
}

Keeper::~Keeper() = default;

int Keeper::pid() const noexcept { return pid_; }

}  // namespace hotpair::vigil

#endif
