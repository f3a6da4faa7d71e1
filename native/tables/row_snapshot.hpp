// RowSnapshot of lib/ports/rows.ts. It may outlive its tree.
//
// It refers only to the subtrees that it has yet to read, so writes behind it copy nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/shared_ptr.hpp"
#include "tables/block_heap.hpp"
#include "tables/tree.hpp"

namespace hotpair::tables {

class RowSnapshot {
 public:
  explicit RowSnapshot(const Tree& tree);
  RowSnapshot(const RowSnapshot& other);
  RowSnapshot& operator=(const RowSnapshot&) = delete;
  ~RowSnapshot();

  // Returns the length of the page, 0 at the end, or the negated size of a record that is too large.
  std::ptrdiff_t read(std::span<std::uint8_t> into);
  // Frees some of the nodes that only this snapshot keeps. Returns whether any may be left.
  bool discard();

 private:
  std::ptrdiff_t fill(std::span<std::uint8_t> into);
  void advance();

  SharedPtr<BlockHeap> heap_;
  // The next subtree is last. Each has one reference from here.
  std::vector<BlockId> unread_;
  // The next cell, if that subtree is a leaf.
  std::size_t index_ = 0;
};

}  // namespace hotpair::tables
