// Systems other than Linux have neither /proc nor control groups, so no limit is known.
#include <cstdint>

#include "base/free_memory.hpp"

#if !defined(__linux__)

namespace hotpair {

std::uint64_t free_memory() noexcept { return UINT64_MAX; }

std::uint64_t room_in_group(const char* /*folder*/) noexcept { return UINT64_MAX; }

}  // namespace hotpair

#endif
