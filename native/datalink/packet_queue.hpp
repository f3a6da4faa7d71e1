// The received bytes of a link, split into the packets of lib/wire/packet.ts.
//
// Its memory is reserved at once, and a page counts only when it is written. A reader that keeps up
// uses the first few pages again and again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/mapped_region.hpp"
#include "base/result.hpp"

namespace hotpair::datalink {

using Bytes = std::span<const std::uint8_t>;
using Room = std::span<std::uint8_t>;

inline constexpr std::size_t kHeaderBytes = 4;

enum class PacketFault : std::uint8_t { kNone, kEmpty, kTooLong };

struct QueueLimits {
  std::size_t body_bytes;
  // The queue is full once its whole packets have this many bytes.
  std::size_t queue_bytes;
  // The room that is left for as long as it is not full.
  std::size_t piece_bytes;
};

class PacketQueue {
 public:
  static Result<PacketQueue> open(QueueLimits limits) noexcept;

  bool is_full() const noexcept { return ready_bytes() >= limits_.queue_bytes; }
  // `piece_bytes` to receive into. Requires: not full, and no fault.
  Room room() noexcept;
  // That much of the room is filled.
  void add(std::size_t count) noexcept;
  // Moves as many whole packets as fit, and returns their size.
  std::size_t take(Room into) noexcept;

  // The positions in the stream at which the whole packets begin and end.
  std::int64_t taken() const noexcept { return taken_; }
  std::int64_t complete() const noexcept {
    return taken_ + static_cast<std::int64_t>(ready_bytes());
  }
  std::size_t ready_bytes() const noexcept { return whole_end_ - begin_; }
  // Never empty. Requires: a whole packet begins at `position`.
  Bytes body_at(std::int64_t position) const noexcept;
  // What follows the whole packets.
  PacketFault fault() const noexcept { return fault_; }

 private:
  PacketQueue(MappedRegion memory, QueueLimits limits) noexcept;
  std::size_t length_at(std::size_t offset) const noexcept;

  MappedRegion memory_;
  QueueLimits limits_;
  // Offsets: begin_ <= whole_end_ <= end_ <= touched_.
  std::size_t begin_ = 0;
  std::size_t whole_end_ = 0;
  std::size_t end_ = 0;
  std::size_t touched_ = 0;
  std::int64_t taken_ = 0;
  PacketFault fault_ = PacketFault::kNone;
};

}  // namespace hotpair::datalink
