// A keeper that cannot start reports the failed step and leaves no process behind.
#include "vigil/keeper.hpp"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <string_view>

#include "harness.hpp"

using hotpair::vigil::Keeper;

namespace {

bool has_no_child() { return ::waitpid(-1, nullptr, WNOHANG | __WALL) < 0 && errno == ECHILD; }

// Whether start() fails cleanly at `step`, in a process whose system call `number` gets `action`.
bool fails_at(std::string_view step, std::uint32_t number, std::uint32_t action) {
  const pid_t child = ::fork();
  if (child == 0) {
    sock_filter instructions[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, action),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const sock_fprog filter{4, instructions};
    const rlimit no_core{0, 0};
    CHECK(::setrlimit(RLIMIT_CORE, &no_core) == 0);
    CHECK(::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    CHECK(::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0);
    const auto keeper = Keeper::start();
    const std::string_view action_taken = keeper.ok() ? "" : keeper.error().action;
    const bool is_expected = action_taken == step || action_taken.starts_with("seccomp before");
    ::_exit(is_expected && has_no_child() ? 0 : 1);
  }
  int status = -1;
  return ::waitpid(child, &status, 0) == child && status == 0;
}

}  // namespace

TEST(a_missing_system_call_is_reported) {
  EXPECT(fails_at("close_range", SYS_close_range, SECCOMP_RET_ERRNO | ENOSYS));
  EXPECT(fails_at("setsid", SYS_setsid, SECCOMP_RET_ERRNO | EPERM));
}

TEST(a_sandbox_that_kills_the_task_spares_its_owner) {
  EXPECT(fails_at("starting the task", SYS_setsid, SECCOMP_RET_KILL_PROCESS));
}

TEST(a_destroyed_keeper_leaves_no_child) {
  for (int round = 0; round < 100; ++round) {
    const auto keeper = Keeper::start();
    REQUIRE(keeper.ok());
    EXPECT(keeper.value()->pid() > 0);
  }
  EXPECT(has_no_child());
}

TEST_MAIN()
