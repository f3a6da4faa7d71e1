// Follows a replication stream; see acknowledger.hpp.
//
// It must accept no frame or progress message that lib/wire/read-message.ts refuses. Every verdict
// is left to JavaScript.
#include "datalink/acknowledger.hpp"

#include <algorithm>
#include <bit>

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

// As strict as TextDecoder: no overlong form, no surrogate, nothing above U+10FFFF.
bool is_utf8(Bytes text) noexcept {
  constexpr std::array<std::uint32_t, 5> kLeastByLength{0, 0, 0x80, 0x800, 0x10000};
  for (std::size_t at = 0; at < text.size();) {
    const std::uint8_t lead = text[at++];
    if (lead < 0x80) continue;
    const auto length = static_cast<std::size_t>(std::countl_one(lead));
    if (length < 2 || length > 4 || text.size() - at < length - 1) return false;
    std::uint32_t point = lead & (0x7FU >> length);
    for (const std::uint8_t next : text.subspan(at, length - 1)) {
      if ((next & 0xC0U) != 0x80U) return false;
      point = point << 6 | (next & 0x3FU);
    }
    const bool is_surrogate = point >= 0xD800 && point <= 0xDFFF;
    if (point < kLeastByLength[length] || point > 0x10FFFF || is_surrogate) return false;
    at += length - 1;
  }
  return true;
}

bool is_valid_frame(Bytes body) noexcept {
  constexpr std::size_t kKindAt = number_offset(2) + sizeof(double);
  constexpr std::size_t kSourceAt = kKindAt + 3;
  constexpr std::size_t kMaxSourceBytes = 512;
  constexpr unsigned kOutcomeBit = 0x80;
  constexpr unsigned kKinds = 3;
  if (body.size() < kSourceAt || (body[kKindAt] & ~kOutcomeBit) >= kKinds) return false;
  const std::size_t source_bytes = load_little<std::uint16_t>(&body[kKindAt + 1]);
  const std::size_t rest_at = kSourceAt + source_bytes + kNumberBytes;
  if (source_bytes > kMaxSourceBytes || body.size() < rest_at) return false;
  if (!is_utf8(body.subspan(kSourceAt, source_bytes))) return false;
  if ((body[kKindAt] & kOutcomeBit) == 0) return true;
  const Bytes rest = body.subspan(rest_at);
  return rest.size() >= 4 && rest.size() - 4 >= load_little<std::uint32_t>(rest.data());
}

}  // namespace

void Acknowledger::delegate(const Delegation& delegation, const PacketQueue& queue) noexcept {
  delegation_ = delegation;
  max_position_ = queue.taken() + delegation.room_bytes;
  if (phase_ == Phase::kRevoked) {
    acked_ = {delegation.acked_frame, delegation.acked_progress, queue.taken()};
    ask_ = answered_ask_;
  }
  if (phase_ == Phase::kRevoked || position_ < queue.taken()) {
    phase_ = Phase::kFollowing;
    position_ = queue.taken();
    received_ = delegation.received;
    progress_ = delegation.progress;
    awaited_progress_ = delegation.awaited_progress;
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
  if (body.size() != number_offset(2) || number_of(body, 0) != delegation_.epoch) return false;
  ask_ = number_of(body, 1);
  return true;
}

bool Acknowledger::accept_frame(Bytes body) noexcept {
  if (!is_valid_frame(body) || number_of(body, 0) != delegation_.epoch) return false;
  if (number_of(body, 1) != received_ + 1) return false;
  ++received_;
  return true;
}

bool Acknowledger::accept_progress(Bytes body) noexcept {
  constexpr std::size_t kNoticesAt = number_offset(3) + 4;
  constexpr std::uint64_t kNoticeBytes = 16;
  if (body.size() < kNoticesAt || number_of(body, 0) != delegation_.epoch) return false;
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
  const std::int64_t frame =
      position_ <= max_position_ ? std::min(received_, delegation_.max_frame) : 0;
  if (frame > acked_.frame || awaited_progress_ > acked_.progress) {
    acked_ = {std::max(frame, acked_.frame), progress_, position_};
    end = write_reply(end, kAcknowledge, {delegation_.epoch, acked_.frame, acked_.progress});
  }
  if (ask_ > answered_ask_) {
    answered_ask_ = ask_;
    end = write_reply(end, kIndex, {delegation_.epoch, ask_, delegation_.processed});
  }
  return {replies_.data(), end};
}

}  // namespace hotpair::datalink
