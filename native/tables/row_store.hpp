// RowStore of lib/ports/rows.ts. A store and its snapshots belong to one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "tables/record.hpp"
#include "tables/tree.hpp"

namespace hotpair::tables {

class RowStore {
 public:
  RowStore() = default;
  RowStore(const RowStore& other);
  RowStore& operator=(const RowStore&) = delete;
  ~RowStore() = default;

  // The value is valid until the store or one of its snapshots changes.
  std::optional<std::string_view> get(Key key) { return tree_.seek(key); }
  // The record must be within the limits, and must not point into the store.
  void set(const Record& record);
  // Returns records.
  std::vector<std::uint8_t> scan(const Range& range, std::size_t limit) const;
  [[nodiscard]] bool apply(std::span<const std::uint8_t> changes);
  [[nodiscard]] bool load(std::span<const std::uint8_t> page);

  std::size_t count(std::uint16_t space) const noexcept {
    return space < counts_.size() ? counts_[space] : 0;
  }
  std::size_t bytes() const noexcept { return bytes_; }
  std::size_t memory_bytes() const noexcept { return tree_.heap()->memory_bytes(); }
  std::uint64_t digest() const noexcept { return digest_; }
  const Tree& tree() const noexcept { return tree_; }

 private:
  bool can_load(std::span<const std::uint8_t> page);
  void add_to_totals(Key key, std::string_view value);
  void remove_from_totals(Key key, std::string_view value) noexcept;

  Tree tree_;
  std::vector<std::size_t> counts_;
  std::size_t bytes_ = 0;
  std::uint64_t digest_ = 0;
};

}  // namespace hotpair::tables
