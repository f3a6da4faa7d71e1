#include "tables/tree.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace hotpair::tables {
namespace {

bool must_split(std::size_t count, std::size_t size) noexcept {
  return size > kMaxNodeBytes && count >= 2 * kMinCells;
}

// The shortest prefix of `right` that is above `left`.
Key separator(Key left, Key right) noexcept {
  if (left.space != right.space) return {right.space, {}};
  const auto differing =
      std::mismatch(left.bytes.begin(), left.bytes.end(), right.bytes.begin(), right.bytes.end());
  const auto common = static_cast<std::size_t>(differing.first - left.bytes.begin());
  return {right.space, right.bytes.substr(0, common + 1)};
}

void collect(Node node, std::size_t begin, std::size_t end, std::vector<Cell>& cells) {
  for (std::size_t at = begin; at < end; ++at) cells.push_back(node.cell(at));
}

}  // namespace

Tree::Tree() : root_(Node::create(*heap_, 0, {})) {}

Tree::Tree(const Tree& other) : heap_(other.heap_), root_(other.root_) { heap_->retain(root_); }

Tree::~Tree() {
  // The last owner unmaps the whole heap instead.
  if (!heap_.is_shared()) return;
  release_node(*heap_, root_);
  heap_->compact();
}

std::optional<std::string_view> Tree::seek(Key key) {
  // A write often follows a read of the same key.
  if (const auto value = value_at_cursor(key)) return value;
  cursor_.clear();
  BlockId id = root_;
  Node node(*heap_, id);
  while (!node.is_leaf()) {
    cursor_.push_back({id, node.search(key)});
    id = node.reference(cursor_.back().index);
    const Node child(*heap_, id);
    // The upper levels stay in the cache.
    if (node.level() <= 2) child.prefetch();
    node = child;
  }
  cursor_.push_back({id, node.search(key)});
  return value_at_cursor(key);
}

std::optional<Key> Tree::seek_end() {
  cursor_.clear();
  BlockId id = root_;
  Node node(*heap_, id);
  for (; !node.is_leaf(); node = Node(*heap_, id)) {
    cursor_.push_back({id, node.count() - 1});
    id = node.reference(node.count() - 1);
  }
  cursor_.push_back({id, node.count()});
  if (node.count() == 0) return {};
  return node.key(node.count() - 1);
}

std::size_t Tree::count_node(BlockId id, const Range* range) const noexcept {
  const Node node(*heap_, id);
  std::size_t begin = 0;
  std::size_t end = node.count();
  if (range != nullptr) {
    begin = node.search(range->from);
    end = node.search(range->to) + (node.is_leaf() ? 0 : 1);
  }
  if (node.is_leaf()) return end - std::min(begin, end);
  std::size_t count = 0;
  for (std::size_t at = begin; at < end; ++at) {
    count += count_node(node.reference(at), at == begin || at + 1 == end ? range : nullptr);
  }
  return count;
}

std::optional<std::string_view> Tree::value_at_cursor(Key key) const noexcept {
  if (cursor_.empty()) return {};
  const auto [id, index] = cursor_.back();
  const Node leaf(*heap_, id);
  if (index == leaf.count() || leaf.key(index) != key) return {};
  return value_of(*heap_, leaf.cell(index));
}

Cell Tree::make_cell(Key key, std::string_view value) {
  CHECK(key.bytes.size() <= kMaxKeyBytes && value.size() <= kMaxValueBytes);
  if (value.size() <= kMaxInlineValueBytes) return {key, value};
  const BlockId id = heap_->allocate(value.size());
  write_bytes(heap_->bytes(id).data(), value);
  return {key, {}, id};
}

void Tree::write(std::size_t removed, std::span<const Cell> cells) {
  CHECK(!cursor_.empty());
  if (heap_->is_shared(root_)) cursor_[0].node = root_ = unshare_node(*heap_, root_);
  for (std::size_t depth = 1; depth < cursor_.size(); ++depth) {
    cursor_[depth].node = own_child(cursor_[depth - 1]);
  }
  const auto [id, index] = cursor_.back();
  Node leaf(*heap_, id);
  CHECK(index + removed <= leaf.count());
  if (removed == 1 && leaf.reference(index) != 0) heap_->release(leaf.reference(index));
  if (removed == 1 && cells.size() == 1 && cells[0].size() == leaf.cell(index).size()) {
    leaf.set_payload(index, cells[0]);
  } else {
    splice(cursor_.size() - 1, {index, index + removed, cells});
  }
  cursor_.clear();
  heap_->compact();
}

// Makes a child of a private node private too.
BlockId Tree::own_child(Step parent) {
  Node node(*heap_, parent.node);
  Cell cell = node.cell(parent.index);
  if (heap_->is_shared(cell.reference)) {
    cell.reference = unshare_node(*heap_, cell.reference);
    node.set_payload(parent.index, cell);
  }
  return cell.reference;
}

// Changes the cursor's node at `depth`. The caller releases what the removed cells refer to.
void Tree::splice(std::size_t depth, const Splice& change) {
  const Node node(*heap_, cursor_[depth].node);
  const std::size_t count = node.count() - (change.end - change.begin) + change.cells.size();
  const std::size_t size = node.size_after(change);
  const bool is_small = count < kMinCells || size < std::min(kMergeBelowBytes, node.size());
  if (is_small || must_split(count, size)) {
    rebuild(depth, change, is_small);
    return;
  }
  if (scratch_.size() < size) scratch_.resize(size);
  node.copy_with(change, scratch_.data());
  heap_->assign(cursor_[depth].node, {scratch_.data(), size});
}

// Replaces a node, and a sibling if it `merges`, by as many nodes as their cells need. The cells
// point into the old nodes, which are therefore freed last.
void Tree::rebuild(std::size_t depth, const Splice& change, bool merges) {
  const BlockId id = cursor_[depth].node;
  const Node node(*heap_, id);
  std::vector<Cell> cells;
  cells.reserve(node.count() + change.cells.size());
  collect(node, 0, change.begin, cells);
  cells.insert(cells.end(), change.cells.begin(), change.cells.end());
  collect(node, change.end, node.count(), cells);
  if (depth == 0) {
    replace_root(node.level(), std::move(cells));
    heap_->release(id);
    return;
  }

  const Step parent = cursor_[depth - 1];
  std::size_t begin = parent.index;
  std::size_t end = begin + 1;
  BlockId sibling_id = 0;
  if (merges) {
    const bool has_left = begin > 0;
    sibling_id = own_child({parent.node, has_left ? --begin : end++});
    const Node sibling(*heap_, sibling_id);
    const auto own_cells = std::ssize(cells);
    collect(sibling, 0, sibling.count(), cells);
    if (has_left) std::rotate(cells.begin(), cells.begin() + own_cells, cells.end());
  }
  std::vector<Cell> nodes;
  pack(node.level(), Node(*heap_, parent.node).key(begin), cells, nodes);
  splice(depth - 1, {begin, end, nodes});
  heap_->release(id);
  if (merges) heap_->release(sibling_id);
}

// The only place where the height changes. A branch with one child is left out.
void Tree::replace_root(std::size_t level, std::vector<Cell> cells) {
  for (; level == 0 || cells.size() > 1; ++level) {
    std::vector<Cell> nodes;
    pack(level, Key{}, cells, nodes);
    cells = std::move(nodes);
  }
  root_ = cells[0].reference;
}

// Creates nodes for `cells`, whose lower bound is `bound`, and adds a cell for each to `nodes`.
void Tree::pack(std::size_t level, Key bound, std::span<const Cell> cells,
                std::vector<Cell>& nodes) {
  if (!must_split(cells.size(), Node::size_of(cells))) {
    nodes.push_back({bound, {}, Node::create(*heap_, level, cells)});
    return;
  }
  const std::size_t half = cells.size() / 2;
  const Key middle = level == 0 ? separator(cells[half - 1].key, cells[half].key) : cells[half].key;
  pack(level, bound, cells.first(half), nodes);
  pack(level, middle, cells.subspan(half), nodes);
}

}  // namespace hotpair::tables
