// Checks the structure of a tree, for its test and its fuzz target.
#pragma once

#include <cstddef>
#include <optional>

#include "base/check.hpp"
#include "tables/tree.hpp"

namespace hotpair::tables {

// The keys must be from `low` up to `high`. Returns the number of blocks in the subtree.
inline std::size_t check_node(const BlockHeap& heap, Node node, Key low, std::optional<Key> high) {
  CHECK(node.size() <= kMaxNodeBytes || node.count() < 2 * kMinCells);
  CHECK(node.is_leaf() || (node.count() >= kMinCells && node.key(0) == low));
  std::size_t blocks = 1;
  std::size_t size = Node::size_of({});
  for (std::size_t at = 0; at < node.count(); ++at) {
    const Cell cell = node.cell(at);
    const std::optional<Key> next = at + 1 < node.count() ? node.key(at + 1) : high;
    CHECK(low <= cell.key && (!next || cell.key < *next));
    size += cell.size();
    if (node.is_leaf()) {
      CHECK((cell.reference != 0) == (value_of(heap, cell).size() > kMaxInlineValueBytes));
      if (cell.reference != 0) ++blocks;
    } else {
      const Node child(heap, cell.reference);
      CHECK(child.level() + 1 == node.level() && child.count() >= kMinCells);
      blocks += check_node(heap, child, cell.key, next);
    }
  }
  CHECK(size == node.size());
  return blocks;
}

inline void check_tree(const Tree& tree) {
  const BlockHeap& heap = *tree.heap();
  const std::size_t blocks = check_node(heap, Node(heap, tree.root()), Key{}, std::nullopt);
  // Without a snapshot, any other block has leaked.
  CHECK(tree.heap().is_shared() ? blocks <= heap.block_count() : blocks == heap.block_count());
}

}  // namespace hotpair::tables
