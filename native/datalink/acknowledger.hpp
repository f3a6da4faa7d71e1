// Decides what a standby's link thread acknowledges: `Acknowledger` in lib/ports/peer.ts, without
// I/O. See docs/PROTOCOL.md#the-native-link and docs/PROTOCOL.md#data-link-messages.
//
// A *position* counts the bytes of the link's packets, with their headers.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "datalink/packet_queue.hpp"

namespace hotpair::datalink {

struct Acknowledged {
  std::int64_t frame = 0;
  std::int64_t progress = 0;
  // The end of the last packet that it may cover.
  std::int64_t position = 0;
};

// See AckDelegation in lib/ports/peer.ts.
struct Delegation {
  std::int64_t epoch = 0;
  std::int64_t received = 0;
  std::int64_t processed = 0;
  std::int64_t progress = 0;
  std::int64_t awaited_progress = 0;
  std::int64_t acked_frame = 0;
  std::int64_t acked_progress = 0;
  std::int64_t max_frame = 0;
  std::int64_t room_bytes = 0;
};

class Acknowledger {
 public:
  // `stream_types` has a bit for each type of packet that does not halt it.
  explicit Acknowledger(std::uint64_t stream_types) noexcept : stream_types_(stream_types) {}

  // `delegation` describes the follower after every packet that was taken from `queue`.
  void delegate(const Delegation& delegation, const PacketQueue& queue) noexcept;
  void revoke() noexcept { phase_ = Phase::kRevoked; }
  // Follows the new packets of `queue`. Call before any of them is taken.
  void follow(const PacketQueue& queue) noexcept;
  // The packets that are due, valid until the next call. They count as sent.
  Bytes take_replies() noexcept;

  bool is_delegated() const noexcept { return phase_ != Phase::kRevoked; }
  // Whether only another delegation lets it acknowledge everything that has arrived.
  bool needs_renewal() const noexcept {
    return phase_ == Phase::kHalted || acked_.frame < received_;
  }
  Acknowledged acked() const noexcept { return acked_; }
  std::int64_t answered_ask() const noexcept { return answered_ask_; }

 private:
  enum class Phase : std::uint8_t { kRevoked, kFollowing, kHalted };
  // Both replies have a type and three numbers.
  static constexpr std::size_t kReplyBytes = kHeaderBytes + 19;

  bool accept(Bytes body) noexcept;
  bool accept_frame(Bytes body) noexcept;
  bool accept_progress(Bytes body) noexcept;

  std::uint64_t stream_types_;
  Phase phase_ = Phase::kRevoked;
  Delegation delegation_;
  std::int64_t max_position_ = 0;
  // The next packet to follow, and the stream up to there.
  std::int64_t position_ = 0;
  std::int64_t received_ = 0;
  std::int64_t progress_ = 0;
  std::int64_t awaited_progress_ = 0;
  std::int64_t ask_ = 0;
  std::int64_t answered_ask_ = 0;
  Acknowledged acked_;
  std::array<std::uint8_t, 2 * kReplyBytes> replies_{};
};

}  // namespace hotpair::datalink
