// A copy-on-write B+tree with one cursor, at which it is changed.
//
// A node with several references is shared with a snapshot, so a write first copies the shared
// nodes on its path. Every change is a Splice of a leaf. If that makes the node too large or too
// small, its cells are distributed over new nodes, which is a Splice of its parent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/shared_ptr.hpp"
#include "tables/block_heap.hpp"
#include "tables/node.hpp"
#include "tables/record.hpp"

namespace hotpair::tables {

// Nodes are small, because a write copies a whole leaf.
inline constexpr std::size_t kMaxNodeBytes = 2048;
inline constexpr std::size_t kMergeBelowBytes = 640;
inline constexpr std::size_t kMaxInlineValueBytes = 512;
// For all nodes but a leaf that is the root. With long keys, this overrides kMaxNodeBytes.
inline constexpr std::size_t kMinCells = 2;

struct Range {
  // Inclusive.
  Key from;
  // Exclusive.
  Key to;
  bool is_reverse = false;
};

// Keys and values that it returns are valid until it or one of its snapshots changes.
class Tree {
 public:
  Tree();
  ~Tree();
  // Shares all nodes, so its time does not depend on their number.
  Tree(const Tree& other);
  Tree& operator=(const Tree&) = delete;

  // Moves the cursor to where `key` is or belongs, and returns its value.
  std::optional<std::string_view> seek(Key key);
  // Moves the cursor past the last entry, and returns that entry's key.
  std::optional<Key> seek_end();

  // Copies a large value to a block, so the cell must be passed to insert() or replace().
  Cell make_cell(Key key, std::string_view value);

  // Each of these needs a seek before it, and must keep the keys in order.
  void insert(std::span<const Cell> cells) { write(0, cells); }
  void replace(const Cell& cell) { write(1, {&cell, 1}); }
  void erase() { write(1, {}); }

  // Calls `visit(key, value)` until it returns false.
  template <typename Visit>
  void scan(const Range& range, Visit visit) const {
    scan_node(root_, range, visit);
  }

  // Visits each leaf of the range, but none of its cells.
  std::size_t count(const Range& range) const noexcept { return count_node(root_, &range); }

  const SharedPtr<BlockHeap>& heap() const noexcept { return heap_; }
  BlockId root() const noexcept { return root_; }

 private:
  struct Step {
    BlockId node;
    std::size_t index;
  };

  // Without a range, it counts the whole subtree.
  std::size_t count_node(BlockId id, const Range* range) const noexcept;
  std::optional<std::string_view> value_at_cursor(Key key) const noexcept;
  void write(std::size_t removed, std::span<const Cell> cells);
  BlockId own_child(Step parent);
  void splice(std::size_t depth, const Splice& change);
  void rebuild(std::size_t depth, const Splice& change, bool merges);
  void replace_root(std::size_t level, std::vector<Cell> cells);
  void pack(std::size_t level, Key bound, std::span<const Cell> cells, std::vector<Cell>& nodes);

  // Returns whether the scan continues after this node.
  template <typename Visit>
  bool scan_node(BlockId id, const Range& range, Visit& visit) const {
    const Node node(*heap_, id);
    node.prefetch();
    const std::size_t begin = node.search(range.from);
    const std::size_t end = node.search(range.to) + (node.is_leaf() ? 0 : 1);
    for (std::size_t done = 0; begin + done < end; ++done) {
      const Cell cell = node.cell(range.is_reverse ? end - 1 - done : begin + done);
      const bool continues = node.is_leaf() ? visit(cell.key, value_of(*heap_, cell))
                                            : scan_node(cell.reference, range, visit);
      if (!continues) return false;
    }
    return true;
  }

  SharedPtr<BlockHeap> heap_;
  BlockId root_;
  // The path from the root to a leaf. Empty after a write.
  std::vector<Step> cursor_;
  std::vector<std::uint8_t> scratch_;
};

}  // namespace hotpair::tables
