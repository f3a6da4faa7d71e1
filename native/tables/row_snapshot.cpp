#include "tables/row_snapshot.hpp"

#include "tables/node.hpp"
#include "tables/record.hpp"

namespace hotpair::tables {

RowSnapshot::RowSnapshot(const Tree& tree) : heap_(tree.heap()), unread_{tree.root()} {
  heap_->retain(tree.root());
}

RowSnapshot::RowSnapshot(const RowSnapshot& other) : heap_(other.heap_), index_(other.index_) {
  // The vector's copy constructor would need GLIBCXX_3.4.29.
  for (const BlockId id : other.unread_) heap_->retain(unread_.emplace_back(id));
}

RowSnapshot::~RowSnapshot() {
  // The last owner unmaps the whole heap instead.
  if (!heap_.is_shared()) return;
  for (const BlockId id : unread_) release_node(*heap_, id);
  heap_->compact();
}

std::ptrdiff_t RowSnapshot::read(std::span<std::uint8_t> into) {
  const std::ptrdiff_t length = fill(into);
  heap_->compact();
  return length;
}

bool RowSnapshot::discard() {
  constexpr int kNodes = 512;
  if (!heap_.is_shared()) return false;
  for (int left = kNodes; left > 0 && !unread_.empty(); --left) {
    if (heap_->is_shared(unread_.back())) {
      heap_->release(unread_.back());
      unread_.pop_back();
    } else {
      advance();
    }
  }
  heap_->compact();
  return !unread_.empty();
}

std::ptrdiff_t RowSnapshot::fill(std::span<std::uint8_t> into) {
  std::ptrdiff_t length = 0;
  for (; !unread_.empty(); advance()) {
    const Node node(*heap_, unread_.back());
    if (!node.is_leaf()) continue;
    if (unread_.size() > 1) Node(*heap_, unread_[unread_.size() - 2]).prefetch();
    for (; index_ < node.count(); ++index_) {
      const Cell cell = node.cell(index_);
      const std::string_view value = value_of(*heap_, cell);
      const auto size = static_cast<std::ptrdiff_t>(record_size(cell.key, value));
      if (length + size > std::ssize(into)) return length > 0 ? length : -size;
      write_record(into.data() + length, cell.key, value);
      length += size;
    }
  }
  return length;
}

// Replaces the next node by its children, if it has any.
void RowSnapshot::advance() {
  const BlockId id = unread_.back();
  unread_.pop_back();
  index_ = 0;
  const Node node(*heap_, id);
  for (std::size_t left = node.is_leaf() ? 0 : node.count(); left > 0; --left) {
    heap_->retain(unread_.emplace_back(node.reference(left - 1)));
  }
  release_node(*heap_, id);
}

}  // namespace hotpair::tables
