// A node of the tree: sorted cells in a block of exactly their size. It is never stored in a file.
//
//   node   u16 level │ u16 count │ u16 offset of each cell, and of the end │ cells
//   cell   u16 space │ u16 key length, with the top bit set for a reference │ key │ payload
//
// Leaves have level 0. Their payload is the value, or the BlockId of a large value. In a branch,
// the payload is the BlockId of a child, and the key is that child's inclusive lower bound.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "base/little_endian.hpp"
#include "tables/block_heap.hpp"
#include "tables/record.hpp"

namespace hotpair::tables {

struct Cell {
  Key key;
  // Empty if there is a reference.
  std::string_view value;
  BlockId reference = 0;

  // What it adds to a node, its offset included.
  std::size_t size() const noexcept {
    return 6 + key.bytes.size() + (reference != 0 ? sizeof reference : value.size());
  }
};

// Replaces the cells from `begin` up to `end`.
struct Splice {
  std::size_t begin;
  std::size_t end;
  std::span<const Cell> cells;
};

// A view, valid for as long as BlockHeap::bytes().
class Node {
 public:
  Node(const BlockHeap& heap, BlockId id) noexcept : bytes_(heap.bytes(id)) {}

  static std::size_t size_of(std::span<const Cell> cells) noexcept;
  // The node takes over the references of the cells.
  static BlockId create(BlockHeap& heap, std::size_t level, std::span<const Cell> cells);

  std::size_t level() const noexcept { return word(0); }
  bool is_leaf() const noexcept { return level() == 0; }
  std::size_t count() const noexcept { return word(2); }
  std::size_t size() const noexcept { return bytes_.size(); }

  Key key(std::size_t index) const noexcept {
    const std::size_t at = offset(index);
    return {word(at), view_of(bytes_.data() + at + 4, word(at + 2) % kReferenceBit)};
  }

  // 0 if the cell contains its value.
  BlockId reference(std::size_t index) const noexcept {
    if (word(offset(index) + 2) < kReferenceBit) return 0;
    return load_little<BlockId>(&bytes_[offset(index + 1) - sizeof(BlockId)]);
  }

  Cell cell(std::size_t index) const noexcept {
    Cell found{key(index), {}, reference(index)};
    const std::size_t at = offset(index) + 4 + found.key.bytes.size();
    if (found.reference == 0) found.value = view_of(bytes_.data() + at, offset(index + 1) - at);
    return found;
  }

  // In a leaf, the first cell at or after `wanted`. In a branch, the child whose range has it.
  std::size_t search(Key wanted) const noexcept;

  // Requests all cache lines at once, where a search would wait for one after another.
  [[gnu::always_inline]] void prefetch() const noexcept {
    for (std::size_t at = 0; at < size(); at += 64) __builtin_prefetch(&bytes_[at]);
  }

  std::size_t size_after(const Splice& splice) const noexcept;
  // Writes the changed node to `to`, which has size_after() bytes.
  void copy_with(const Splice& splice, std::uint8_t* to) const noexcept;
  // Takes the payload of `cell`, which has the same key and size as the one at `index`.
  void set_payload(std::size_t index, const Cell& cell) noexcept;

 private:
  static constexpr std::size_t kReferenceBit = 0x8000;
  class Writer;

  std::uint16_t word(std::size_t at) const noexcept {
    return load_little<std::uint16_t>(&bytes_[at]);
  }
  std::size_t offset(std::size_t index) const noexcept { return word(4 + 2 * index); }
  static void write_payload(std::uint8_t* cell_start, const Cell& cell) noexcept;

  std::span<std::uint8_t> bytes_;
};

// The value of a leaf's cell, wherever it is.
inline std::string_view value_of(const BlockHeap& heap, const Cell& cell) noexcept {
  if (cell.reference == 0) return cell.value;
  const auto bytes = heap.bytes(cell.reference);
  return view_of(bytes.data(), bytes.size());
}

// Drops a reference to a node, and frees whatever only that reference kept.
void release_node(BlockHeap& heap, BlockId id);

// Exchanges a reference to a shared node for one to a private copy.
BlockId unshare_node(BlockHeap& heap, BlockId id);

}  // namespace hotpair::tables
