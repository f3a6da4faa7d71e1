// HangLimit: the event loop stall that counts as a hang, on this member and on its peer.
//
// A higher limit applies at once. A lower one applies after its own length has passed, so a stall
// that is under way becomes a hang only if it reaches the previous limit, or lasts for the whole
// new limit after the change.
#pragma once

#include <algorithm>

#include "base/units.hpp"

namespace hotpair::heartbeat {

class HangLimit {
 public:
  explicit HangLimit(Nanos limit) noexcept : limit_(limit), interim_(limit) {}

  void change(Instant now, Nanos limit) noexcept {
    if (limit == limit_) return;
    interim_ = std::max(at(now), limit);
    interim_until_ = now + limit;
    limit_ = limit;
  }

  [[nodiscard]] Nanos at(Instant now) const noexcept {
    return now < interim_until_ ? interim_ : limit_;
  }

  // Returns the limit at `now`, and clears a deadline that has passed.
  Nanos advance(Instant now) noexcept {
    interim_ = at(now);
    return interim_;
  }

  // When `advance` returns a lower limit.
  [[nodiscard]] Instant next_deadline() const noexcept {
    return interim_ == limit_ ? kNever : interim_until_;
  }

 private:
  Nanos limit_;
  // Applies before `interim_until_`. Never below `limit_`.
  Nanos interim_;
  Instant interim_until_{};
};

}  // namespace hotpair::heartbeat
