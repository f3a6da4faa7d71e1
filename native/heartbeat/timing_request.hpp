// TimingRequest: the timing that a server wants its running heartbeat thread to use.
//
// It is not part of PairWords, whose layout released servers and units rely on.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/latest_value.hpp"
#include "heartbeat/timing.hpp"

namespace hotpair::heartbeat {

class TimingRequest {
 public:
  // thread: JavaScript
  void write(const Timing& timing) noexcept {
    nanos_.write({timing.interval.count, timing.window.count, timing.hang_after.count});
  }

  // Empty during a write, after which the server posts its command again, and for invalid values,
  // which another process may have written.
  // thread: heartbeat
  [[nodiscard]] std::optional<Timing> read() const noexcept {
    std::array<std::int64_t, 3> nanos{};
    if (!nanos_.try_read(nanos)) return {};
    const Timing timing{
        .interval = Nanos{nanos[0]}, .window = Nanos{nanos[1]}, .hang_after = Nanos{nanos[2]}};
    if (!timing.is_sound()) return {};
    return timing;
  }

 private:
  LatestValue<std::array<std::int64_t, 3>> nanos_;
};

}  // namespace hotpair::heartbeat
