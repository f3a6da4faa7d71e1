// Follows a replication stream; see acknowledger.hpp.
//
// It checks the structure of what it acknowledges, and leaves every verdict to JavaScript.
#include "datalink/acknowledger.hpp"

#include <algorithm>

#include "base/little_endian.hpp"

namespace hotpair::datalink {
namespace {

constexpr std::uint8_t kFrame = 16;
constexpr std::uint8_t kAcknowledge = 17;
constexpr std::uint8_t kProgress = 18;
constexpr std::uint8_t kAskIndex = 53;
constexpr std::uint8_t kIndex = 54;
constexpr std::size_t kNumberBytes = 6;

// Each of these packets begins with its type and some numbers, of which the first is the epoch.
constexpr std::size_t number_offset(std::size_t index) { return 1 + index * kNumberBytes; }

std::int64_t number_of(Bytes body, std::size_t index) noexcept {
  const std::uint8_t* at = &body[number_offset(index)];
  return load_little<std::uint32_t>(at) | std::int64_t{load_little<std::uint16_t>(at + 4)} << 32;
}

std::uint8_t* write_reply(std::uint8_t* at, std::uint8_t type,
                          const std::array<std::int64_t, 3>& numbers) noexcept {
  store_little(at, static_cast<std::uint32_t>(number_offset(numbers.size())));
  at += kHeaderBytes;
  *at++ = type;
  for (const std::int64_t number : numbers) {
    store_little(at, static_cast<std::uint32_t>(number));
    store_little(at + 4, static_cast<std::uint16_t>(number >> 32));
    at += kNumberBytes;
  }
  return at;
}

bool is_whole_frame(Bytes body) noexcept {
  constexpr std::size_t kKindAt = number_offset(2) + sizeof(double);
  constexpr std::size_t kSourceAt = kKindAt + 3;
  constexpr std::size_t kMaxSourceBytes = 512;
  constexpr unsigned kOutcomeBit = 0x80;
  constexpr unsigned kKinds = 3;
  if (body.size() < kSourceAt || (body[kKindAt] & ~kOutcomeBit) >= kKinds) return false;
  const std::size_t source_bytes = load_little<std::uint16_t>(&body[kKindAt + 1]);
  const std::size_t rest_at = kSourceAt + source_bytes + kNumberBytes;
  if (source_bytes > kMaxSourceBytes || body.size() < rest_at) return false;
  if ((body[kKindAt] & kOutcomeBit) == 0) return true;
  const Bytes rest = body.subspan(rest_at);
  return rest.size() >= 4 && rest.size() - 4 >= load_little<std::uint32_t>(rest.data());
}

}  // namespace

void Acknowledger::grant(const Grant& grant, const PacketQueue& queue) noexcept {
  grant_ = grant;
  max_position_ = queue.taken() + grant.room_bytes;
  if (phase_ == Phase::kRevoked) {
    acked_ = {grant.acked_frame, grant.acked_progress, queue.taken()};
    ask_ = answered_ask_;
  }
  if (phase_ == Phase::kRevoked || position_ < queue.taken()) {
    phase_ = Phase::kFollowing;
    position_ = queue.taken();
    received_ = grant.received;
    progress_ = grant.progress;
    awaited_progress_ = grant.awaited_progress;
  }
  follow(queue);
}

void Acknowledger::follow(const PacketQueue& queue) noexcept {
  while (phase_ == Phase::kFollowing && position_ < queue.complete()) {
    const Bytes body = queue.body_at(position_);
    if (accept(body)) {
      position_ += static_cast<std::int64_t>(kHeaderBytes + body.size());
    } else {
      phase_ = Phase::kHalted;
    }
  }
}

bool Acknowledger::accept(Bytes body) noexcept {
  const std::uint8_t type = body[0];
  if (type == kFrame) return accept_frame(body);
  if (type == kProgress) return accept_progress(body);
  if (type != kAskIndex) return type < 64 && (stream_types_ >> type & 1) != 0;
  if (body.size() != number_offset(2) || number_of(body, 0) != grant_.epoch) return false;
  ask_ = number_of(body, 1);
  return true;
}

bool Acknowledger::accept_frame(Bytes body) noexcept {
  if (!is_whole_frame(body) || number_of(body, 0) != grant_.epoch) return false;
  if (number_of(body, 1) != received_ + 1) return false;
  ++received_;
  return true;
}

bool Acknowledger::accept_progress(Bytes body) noexcept {
  constexpr std::size_t kNoticesAt = number_offset(3) + 4;
  constexpr std::uint64_t kNoticeBytes = 16;
  if (body.size() < kNoticesAt || number_of(body, 0) != grant_.epoch) return false;
  if (number_of(body, 1) != progress_ + 1 || number_of(body, 2) > received_) return false;
  const std::uint32_t notices = load_little<std::uint32_t>(&body[number_offset(3)]);
  if (body.size() != kNoticesAt + notices * kNoticeBytes) return false;
  ++progress_;
  if (notices > 0) awaited_progress_ = progress_;
  return true;
}

Bytes Acknowledger::take_replies() noexcept {
  if (phase_ == Phase::kRevoked) return {};
  std::uint8_t* end = replies_.data();
  const std::int64_t frame = position_ <= max_position_ ? std::min(received_, grant_.max_frame) : 0;
  if (frame > acked_.frame || awaited_progress_ > acked_.progress) {
    acked_ = {std::max(frame, acked_.frame), progress_, position_};
    end = write_reply(end, kAcknowledge, {grant_.epoch, acked_.frame, acked_.progress});
  }
  if (ask_ > answered_ask_) {
    answered_ask_ = ask_;
    end = write_reply(end, kIndex, {grant_.epoch, ask_, grant_.processed});
  }
  return {replies_.data(), end};
}

}  // namespace hotpair::datalink
