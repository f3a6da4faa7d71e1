// See packet_queue.hpp.
//
// Bytes move to the front once as many have been taken, so each is moved once on average, and twice
// the largest content is room enough.
#include "datalink/packet_queue.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/check.hpp"
#include "base/little_endian.hpp"

namespace hotpair::datalink {
namespace {

// An empty queue that has used more returns its pages to the system.
constexpr std::size_t kKeptBytes = std::size_t{4} << 20;
constexpr const char* kReserving = "reserving the buffer of the data link";

}  // namespace

Result<PacketQueue> PacketQueue::open(QueueLimits limits) noexcept {
  const std::size_t content = limits.queue_bytes + kHeaderBytes + limits.body_bytes;
  auto memory = MappedRegion::open(2 * content + limits.piece_bytes, kReserving);
  if (!memory.ok()) return memory.error();
  return PacketQueue(std::move(memory).value(), limits);
}

PacketQueue::PacketQueue(MappedRegion memory, QueueLimits limits) noexcept
    : memory_(std::move(memory)), limits_(limits) {}

std::size_t PacketQueue::length_at(std::size_t offset) const noexcept {
  return load_little<std::uint32_t>(memory_.data() + offset);
}

Room PacketQueue::room() noexcept {
  CHECK(!is_full() && fault_ == PacketFault::kNone);
  if (begin_ >= end_ - begin_) {
    std::memmove(memory_.data(), memory_.data() + begin_, end_ - begin_);
    whole_end_ -= begin_;
    end_ -= begin_;
    begin_ = 0;
  }
  CHECK(end_ + limits_.piece_bytes <= memory_.size());
  return memory_.bytes().subspan(end_, limits_.piece_bytes);
}

void PacketQueue::add(std::size_t count) noexcept {
  CHECK(count <= limits_.piece_bytes);
  end_ += count;
  touched_ = std::max(touched_, end_);
  while (end_ - whole_end_ >= kHeaderBytes) {
    const std::size_t length = length_at(whole_end_);
    if (length == 0) fault_ = PacketFault::kEmpty;
    if (length > limits_.body_bytes) fault_ = PacketFault::kTooLong;
    if (fault_ != PacketFault::kNone || end_ - whole_end_ < kHeaderBytes + length) return;
    whole_end_ += kHeaderBytes + length;
  }
}

std::size_t PacketQueue::take(Room into) noexcept {
  std::size_t count = ready_bytes() <= into.size() ? ready_bytes() : 0;
  while (count < ready_bytes()) {
    const std::size_t next = count + kHeaderBytes + length_at(begin_ + count);
    if (next > into.size()) break;
    count = next;
  }
  std::copy_n(memory_.data() + begin_, count, into.data());
  begin_ += count;
  taken_ += static_cast<std::int64_t>(count);
  if (begin_ == end_ && touched_ > kKeptBytes) {
    auto fresh = MappedRegion::open(memory_.size(), kReserving);
    if (fresh.ok()) memory_ = std::move(fresh).value();
    begin_ = whole_end_ = end_ = touched_ = 0;
  }
  return count;
}

Bytes PacketQueue::body_at(std::int64_t position) const noexcept {
  CHECK(position >= taken_ && position < complete());
  const std::size_t offset = begin_ + static_cast<std::size_t>(position - taken_);
  return memory_.bytes().subspan(offset + kHeaderBytes, length_at(offset));
}

}  // namespace hotpair::datalink
