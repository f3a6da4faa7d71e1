// The records that changes and pages consist of. lib/ports/rows.ts has their layout.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <string_view>

#include "base/little_endian.hpp"

namespace hotpair::tables {

inline constexpr std::size_t kRecordHeaderBytes = 8;
inline constexpr std::size_t kMaxKeyBytes = 2048;
inline constexpr std::size_t kMaxValueBytes = std::size_t{16} << 20;
inline constexpr std::uint32_t kDeletion = 0xffff'ffff;

// Ordered by space, then by unsigned bytes. The default is the lowest key.
struct Key {
  std::uint16_t space = 0;
  std::string_view bytes;

  std::strong_ordering operator<=>(const Key&) const = default;
};

struct Record {
  Key key;
  // Absent in a deletion.
  std::optional<std::string_view> value;
};

inline std::string_view view_of(const std::uint8_t* data, std::size_t size) noexcept {
  return {reinterpret_cast<const char*>(data), size};
}

// Returns the end of the copy.
inline std::uint8_t* write_bytes(std::uint8_t* to, std::string_view bytes) noexcept {
  if (!bytes.empty()) std::memcpy(to, bytes.data(), bytes.size());
  return to + bytes.size();
}

inline std::size_t record_size(Key key, std::string_view value) noexcept {
  return kRecordHeaderBytes + key.bytes.size() + value.size();
}

inline void write_record(std::uint8_t* to, Key key, std::string_view value) noexcept {
  store_little(to, key.space);
  store_little(to + 2, static_cast<std::uint16_t>(key.bytes.size()));
  store_little(to + 4, static_cast<std::uint32_t>(value.size()));
  write_bytes(write_bytes(to + kRecordHeaderBytes, key.bytes), value);
}

// Removes the first record from `rest`, unless it is incomplete or exceeds a limit.
inline std::optional<Record> take_record(std::span<const std::uint8_t>& rest) noexcept {
  if (rest.size() < kRecordHeaderBytes) return {};
  const auto space = load_little<std::uint16_t>(rest.data());
  const std::size_t key_size = load_little<std::uint16_t>(rest.data() + 2);
  const std::size_t length = load_little<std::uint32_t>(rest.data() + 4);
  const std::size_t value_size = length == kDeletion ? 0 : length;
  if (key_size > kMaxKeyBytes || value_size > kMaxValueBytes) return {};
  const std::size_t size = kRecordHeaderBytes + key_size + value_size;
  if (size > rest.size()) return {};
  const std::uint8_t* body = rest.data() + kRecordHeaderBytes;
  rest = rest.subspan(size);
  const Key key{space, view_of(body, key_size)};
  if (length == kDeletion) return Record{key, std::nullopt};
  return Record{key, view_of(body + key_size, value_size)};
}

}  // namespace hotpair::tables
