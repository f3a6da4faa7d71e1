// poll(2) for threads that call it in a loop.
//
// poll fails at once when the kernel is short of memory, or when RLIMIT_NOFILE was lowered below
// the number of entries. Both can pass, so the caller must neither abort nor spin.
#pragma once

#include <cstddef>

struct pollfd;

namespace hotpair {

// The number of ready entries; `millis` is -1 for no timeout. After a failure it sleeps for at most
// 10 ms and returns 0.
// thread: any
int poll_or_sleep(pollfd* entries, std::size_t count, int millis) noexcept;

}  // namespace hotpair
