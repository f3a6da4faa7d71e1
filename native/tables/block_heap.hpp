// A compacting allocator of reference-counted blocks, for one store and its snapshots.
//
// Nodes have the size of their contents, which would fragment malloc's heap, and scattered
// deletions would return nothing to the system. Here, the blocks of each size class form a dense
// array, and compact() moves the last ones into the holes. Blocks are therefore known by number,
// and a table has their addresses. The work is at most one copy for each freed block.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "tables/extent_pool.hpp"

namespace hotpair::tables {

// Never 0.
using BlockId = std::uint32_t;

class BlockHeap {
 public:
  BlockHeap();
  ~BlockHeap();
  BlockHeap(const BlockHeap&) = delete;
  BlockHeap& operator=(const BlockHeap&) = delete;

  // The block has one reference and undefined contents.
  BlockId allocate(std::size_t size);
  BlockId copy_of(std::span<const std::uint8_t> contents);
  // Replaces the contents with bytes from outside the block.
  void assign(BlockId id, std::span<const std::uint8_t> contents);

  void retain(BlockId id) noexcept { ++block(id).references; }
  void release(BlockId id);
  bool is_shared(BlockId id) const noexcept { return block(id).references > 1; }

  // Valid until compact(), or until this block is assigned or freed.
  std::span<std::uint8_t> bytes(BlockId id) const noexcept {
    return {block(id).data, block(id).size};
  }

  // Fills holes and frees the memory that this empties.
  void compact();

  // Blocks, holes and the table. The unused end of each class's last segment is not counted.
  std::size_t memory_bytes() const noexcept { return memory_bytes_; }
  std::size_t block_count() const noexcept { return block_count_; }

 private:
  struct Block {
    std::uint8_t* data;
    // If the number is unused, the next unused one or 0.
    std::uint32_t size;
    std::uint32_t references;
  };

  // Precedes the data of a block.
  struct Slot {
    // 0 in a hole.
    BlockId owner;
    // A hole's position in SizeClass::holes.
    std::uint32_t hole_index;
  };

  struct SizeClass {
    std::size_t slot_bytes = 0;
    // Holes included.
    std::size_t slot_count = 0;
    std::vector<std::uint8_t*> segments;
    std::vector<Slot*> holes;
    bool is_fragmented = false;
  };

  static constexpr std::size_t kBlocksPerTablePart = 16384;

  Block& block(BlockId id) const noexcept {
    auto* part = reinterpret_cast<Block*>(table_[id / kBlocksPerTablePart]);
    return part[id % kBlocksPerTablePart];
  }

  BlockId take_id();
  // Null for a block that needs an extent of its own.
  SizeClass* class_of(std::size_t size) noexcept;
  void place(BlockId id, std::size_t size);
  void vacate(BlockId id);
  Slot* take_slot(SizeClass& size_class);
  void add_segment(SizeClass& size_class);
  static Slot* last_slot(const SizeClass& size_class) noexcept;
  void remove_hole(SizeClass& size_class);

  ExtentPool extents_;
  // In parts, so that growing copies nothing. It does not shrink.
  std::vector<std::uint8_t*> table_;
  BlockId highest_id_ = 0;
  BlockId unused_id_ = 0;
  std::vector<SizeClass> classes_;
  std::vector<SizeClass*> fragmented_;
  std::vector<std::uint8_t*> spare_segments_;
  std::size_t memory_bytes_ = 0;
  std::size_t block_count_ = 0;
};

}  // namespace hotpair::tables
