// The hash of one entry: Hash64 of lib/util/hash64.ts over its space, key and value.
// Files store the sum of these hashes, so the function must not change.
#pragma once

#include <bit>
#include <cstdint>
#include <string_view>

#include "base/little_endian.hpp"
#include "tables/record.hpp"

namespace hotpair::tables {

class EntryHash {
 public:
  static std::uint64_t of(Key key, std::string_view value) noexcept {
    EntryHash hash;
    hash.add_word(key.space);
    hash.add_bytes(key.bytes);
    hash.add_bytes(value);
    const std::uint32_t high = finalize(hash.first_);
    const std::uint32_t low = finalize(hash.second_ ^ high);
    return (std::uint64_t{high + low} << 32) | low;
  }

 private:
  static std::uint32_t finalize(std::uint32_t word) noexcept {
    word = (word ^ (word >> 16)) * 0x85eb'ca6b;
    word = (word ^ (word >> 13)) * 0xc2b2'ae35;
    return word ^ (word >> 16);
  }

  void add_word(std::uint32_t word) noexcept {
    first_ = (std::rotl(first_, 5) ^ word) * 0x9e37'79b1;
    second_ = (std::rotl(second_, 11) + word) * 0x85eb'ca6b;
  }

  void add_bytes(std::string_view bytes) noexcept {
    const auto* at = reinterpret_cast<const std::uint8_t*>(bytes.data());
    std::size_t left = bytes.size();
    add_word(static_cast<std::uint32_t>(left));
    for (; left >= 4; at += 4, left -= 4) add_word(load_little<std::uint32_t>(at));
    if (left == 0) return;
    std::uint32_t last = 0;
    while (left > 0) last = (last << 8) | at[--left];
    add_word(last);
  }

  std::uint32_t first_ = 0x6a09'e667;
  std::uint32_t second_ = 0xbb67'ae85;
};

}  // namespace hotpair::tables
