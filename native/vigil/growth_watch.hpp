// GrowthWatch: finds a call that takes so much memory that the process may be killed for it.
//
// SIGKILL leaves no time for a report, and says nothing against the call that it happens to hit.
// The evidence is therefore gathered ahead, from the growth of the resident size during one call.
// Without Linux's /proc it finds nothing. Of the watchdog's thread.
#pragma once

#include <cstdint>
#include <optional>

#include "base/unique_fd.hpp"

namespace hotpair::vigil {

class GrowthWatch {
 public:
  GrowthWatch() noexcept;

  // `ticket` is that of the running call, or 0.
  void sample(std::uint32_t ticket) noexcept;
  // Memory may run out before the next ordinary sample.
  bool is_urgent() const noexcept { return is_urgent_; }
  // Once true, it stays so for the rest of the call.
  bool is_dangerous() const noexcept { return is_dangerous_; }

 private:
  std::int64_t resident_bytes() const noexcept;

  UniqueFd statm_;
  std::uint32_t ticket_ = 0;
  // The resident size at the call's first sample, and at the last one of any call.
  std::int64_t first_ = 0;
  std::int64_t last_ = 0;
  // The resident size at which no memory is left. Reading it is slow, so that is done once a call.
  std::optional<std::int64_t> ceiling_;
  bool is_urgent_ = false;
  bool is_dangerous_ = false;
};

}  // namespace hotpair::vigil
