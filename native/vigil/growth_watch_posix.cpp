// See growth_watch.hpp.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "base/free_memory.hpp"
#include "vigil/growth_watch.hpp"

namespace hotpair::vigil {
namespace {

constexpr std::int64_t kMebibyte = std::int64_t{1} << 20;
// A call allocates this much in about a millisecond.
constexpr std::int64_t kUrgentGrowth = kMebibyte;
// Dangerous if less than kLowRoom is left, which lasts for about 50 ms.
constexpr std::int64_t kNotableGrowth = 8 * kMebibyte;
constexpr std::int64_t kLowRoom = 64 * kMebibyte;
// Dangerous in any case, because a supervisor may enforce a limit that this process cannot see. It
// is eight times the largest result or transaction.
constexpr std::int64_t kLargeGrowth = 128 * kMebibyte;

}  // namespace

GrowthWatch::GrowthWatch() noexcept : statm_(::open("/proc/self/statm", O_RDONLY | O_CLOEXEC)) {}

void GrowthWatch::sample(std::uint32_t ticket) noexcept {
  const std::int64_t resident = ticket == 0 ? last_ : resident_bytes();
  const std::int64_t before = std::exchange(last_, resident);
  if (std::exchange(ticket_, ticket) != ticket) {
    first_ = resident;
    ceiling_.reset();
    is_urgent_ = is_dangerous_ = false;
  }
  // It may also have shrunk since the last call that was sampled.
  is_urgent_ = is_urgent_ || std::abs(resident - before) >= kUrgentGrowth;
  const std::int64_t growth = resident - first_;
  if (growth < kNotableGrowth || is_dangerous_) return;
  if (!ceiling_) {
    const std::uint64_t room = std::min<std::uint64_t>(free_memory(), INT64_MAX / 2);
    ceiling_ = resident + static_cast<std::int64_t>(room);
  }
  is_dangerous_ = growth >= kLargeGrowth || *ceiling_ - resident < kLowRoom;
}

// The second number in the file, which counts pages.
std::int64_t GrowthWatch::resident_bytes() const noexcept {
  std::array<char, 64> text{};
  if (!statm_.is_open() || ::pread(statm_.get(), text.data(), text.size() - 1, 0) <= 0)
    return last_;
  const char* gap = std::strchr(text.data(), ' ');
  if (gap == nullptr) return last_;
  return static_cast<std::int64_t>(std::strtoull(gap, nullptr, 10)) * ::sysconf(_SC_PAGESIZE);
}

}  // namespace hotpair::vigil
