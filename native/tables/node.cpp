#include "tables/node.hpp"

#include <cstring>

#include "base/check.hpp"

namespace hotpair::tables {
namespace {

constexpr std::size_t kEmptyNodeBytes = 6;

void store_word(std::uint8_t* at, std::size_t word) noexcept {
  store_little(at, static_cast<std::uint16_t>(word));
}

}  // namespace

// Writes a node from its first cell to its last.
class Node::Writer {
 public:
  Writer(std::uint8_t* node, std::size_t level, std::size_t count) noexcept
      : node_(node), next_offset_(node + 4), end_(kEmptyNodeBytes + 2 * count) {
    store_word(node, level);
    store_word(node + 2, count);
    add_offset(end_);
  }

  void add(std::span<const Cell> cells) noexcept {
    for (const Cell& cell : cells) {
      store_word(node_ + end_, cell.key.space);
      write_bytes(node_ + end_ + 4, cell.key.bytes);
      write_payload(node_ + end_, cell);
      end_ += cell.size() - 2;
      add_offset(end_);
    }
  }

  void copy(Node from, std::size_t begin, std::size_t end) noexcept {
    const std::size_t start = from.offset(begin);
    const std::size_t size = from.offset(end) - start;
    std::memcpy(node_ + end_, from.bytes_.data() + start, size);
    for (std::size_t at = begin; at < end; ++at) add_offset(end_ + from.offset(at + 1) - start);
    end_ += size;
  }

 private:
  void add_offset(std::size_t offset) noexcept {
    store_word(next_offset_, offset);
    next_offset_ += 2;
  }

  std::uint8_t* node_;
  std::uint8_t* next_offset_;
  std::size_t end_;
};

std::size_t Node::size_of(std::span<const Cell> cells) noexcept {
  std::size_t size = kEmptyNodeBytes;
  for (const Cell& cell : cells) size += cell.size();
  return size;
}

BlockId Node::create(BlockHeap& heap, std::size_t level, std::span<const Cell> cells) {
  const std::size_t size = size_of(cells);
  CHECK(size <= UINT16_MAX);
  const BlockId id = heap.allocate(size);
  Writer(heap.bytes(id).data(), level, cells.size()).add(cells);
  return id;
}

std::size_t Node::search(Key wanted) const noexcept {
  std::size_t low = is_leaf() ? 0 : 1;
  for (std::size_t high = count(); low < high;) {
    const std::size_t middle = (low + high) / 2;
    const auto order = key(middle) <=> wanted;
    if (order == 0) return middle;
    if (order < 0) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return is_leaf() ? low : low - 1;
}

std::size_t Node::size_after(const Splice& splice) const noexcept {
  const std::size_t removed =
      offset(splice.end) - offset(splice.begin) + 2 * (splice.end - splice.begin);
  return size() - removed + size_of(splice.cells) - kEmptyNodeBytes;
}

void Node::copy_with(const Splice& splice, std::uint8_t* to) const noexcept {
  Writer writer(to, level(), count() - (splice.end - splice.begin) + splice.cells.size());
  writer.copy(*this, 0, splice.begin);
  writer.add(splice.cells);
  writer.copy(*this, splice.end, count());
}

void Node::set_payload(std::size_t index, const Cell& cell) noexcept {
  write_payload(&bytes_[offset(index)], cell);
}

void Node::write_payload(std::uint8_t* cell_start, const Cell& cell) noexcept {
  const std::size_t key_size = cell.key.bytes.size();
  if (cell.reference == 0) {
    store_word(cell_start + 2, key_size);
    write_bytes(cell_start + 4 + key_size, cell.value);
  } else {
    store_word(cell_start + 2, key_size | kReferenceBit);
    store_little(cell_start + 4 + key_size, cell.reference);
  }
}

void release_node(BlockHeap& heap, BlockId id) {
  if (!heap.is_shared(id)) {
    const Node node(heap, id);
    node.prefetch();
    for (std::size_t at = 0; at < node.count(); ++at) {
      const BlockId reference = node.reference(at);
      if (!node.is_leaf()) {
        release_node(heap, reference);
      } else if (reference != 0) {
        heap.release(reference);
      }
    }
  }
  heap.release(id);
}

BlockId unshare_node(BlockHeap& heap, BlockId id) {
  CHECK(heap.is_shared(id));
  const Node node(heap, id);
  for (std::size_t at = 0; at < node.count(); ++at) {
    if (const BlockId reference = node.reference(at)) heap.retain(reference);
  }
  heap.release(id);
  return heap.copy_of(heap.bytes(id));
}

}  // namespace hotpair::tables
