#include "tables/block_heap.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

// AddressSanitizer does not know where our blocks end unless we tell it.
#if __has_include(<sanitizer/asan_interface.h>)
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(data, size) ((void)(data), (void)(size))
#define ASAN_UNPOISON_MEMORY_REGION(data, size) ((void)(data), (void)(size))
#endif

namespace hotpair::tables {
namespace {

constexpr std::size_t kSegmentBytes = std::size_t{256} << 10;
// Size classes are one cache line apart up to 4 KiB, and about 6 % apart above.
constexpr std::size_t kClassStep = 64;
constexpr std::size_t kLinearClassBytes = 4096;
// With a few holes per class and a few empty segments, steady writes rarely move or map anything.
constexpr std::size_t kSpareHoleBytes = std::size_t{16} << 10;
constexpr std::size_t kSpareSegments = 4;

}  // namespace

BlockHeap::BlockHeap() {
  for (std::size_t bytes = kClassStep; bytes <= kSegmentBytes / 4;) {
    classes_.emplace_back().slot_bytes = bytes;
    bytes += bytes < kLinearClassBytes ? kClassStep : bytes / 16 / kClassStep * kClassStep;
  }
}

BlockHeap::~BlockHeap() {
  for (const SizeClass& size_class : classes_) {
    for (const std::uint8_t* segment : size_class.segments) {
      ASAN_UNPOISON_MEMORY_REGION(segment, kSegmentBytes);
    }
  }
}

BlockId BlockHeap::allocate(std::size_t size) {
  const BlockId id = take_id();
  block(id).references = 1;
  place(id, size);
  ++block_count_;
  return id;
}

BlockId BlockHeap::copy_of(std::span<const std::uint8_t> contents) {
  const BlockId id = allocate(contents.size());
  std::copy(contents.begin(), contents.end(), block(id).data);
  return id;
}

void BlockHeap::assign(BlockId id, std::span<const std::uint8_t> contents) {
  CHECK(block(id).references == 1);
  // The newest hole is used first, so a block that stays in its class stays in its slot.
  vacate(id);
  place(id, contents.size());
  std::copy(contents.begin(), contents.end(), block(id).data);
}

void BlockHeap::release(BlockId id) {
  CHECK(block(id).references > 0);
  if (--block(id).references > 0) return;
  vacate(id);
  block(id) = {nullptr, std::exchange(unused_id_, id), 0};
  --block_count_;
}

void BlockHeap::compact() {
  for (SizeClass* size_class : fragmented_) {
    while (size_class->holes.size() * size_class->slot_bytes > kSpareHoleBytes) {
      remove_hole(*size_class);
    }
    size_class->is_fragmented = false;
  }
  fragmented_.clear();
}

BlockId BlockHeap::take_id() {
  if (unused_id_ != 0) return std::exchange(unused_id_, block(unused_id_).size);
  CHECK(highest_id_ < UINT32_MAX);
  if (++highest_id_ / kBlocksPerTablePart == table_.size()) {
    table_.push_back(extents_.allocate(kBlocksPerTablePart * sizeof(Block)));
  }
  memory_bytes_ += sizeof(Block);
  return highest_id_;
}

BlockHeap::SizeClass* BlockHeap::class_of(std::size_t size) noexcept {
  const std::size_t needed = sizeof(Slot) + size;
  if (needed <= kLinearClassBytes) return &classes_[(needed - 1) / kClassStep];
  const auto is_too_small = [&](const SizeClass& each) { return each.slot_bytes < needed; };
  const auto found = std::partition_point(classes_.begin(), classes_.end(), is_too_small);
  return found == classes_.end() ? nullptr : &*found;
}

void BlockHeap::place(BlockId id, std::size_t size) {
  Block& placed = block(id);
  placed.size = static_cast<std::uint32_t>(size);
  SizeClass* size_class = class_of(size);
  if (size_class == nullptr) {
    placed.data = extents_.allocate(size);
    memory_bytes_ += size;
    return;
  }
  Slot* slot = take_slot(*size_class);
  ASAN_UNPOISON_MEMORY_REGION(slot, sizeof(Slot) + size);
  slot->owner = id;
  placed.data = reinterpret_cast<std::uint8_t*>(slot + 1);
}

void BlockHeap::vacate(BlockId id) {
  const Block& old = block(id);
  SizeClass* size_class = class_of(old.size);
  if (size_class == nullptr) {
    extents_.release(old.data);
    memory_bytes_ -= old.size;
    return;
  }
  ASAN_POISON_MEMORY_REGION(old.data, old.size);
  Slot* slot = reinterpret_cast<Slot*>(old.data) - 1;
  *slot = {0, static_cast<std::uint32_t>(size_class->holes.size())};
  size_class->holes.push_back(slot);
  if (!std::exchange(size_class->is_fragmented, true)) fragmented_.push_back(size_class);
}

BlockHeap::Slot* BlockHeap::take_slot(SizeClass& size_class) {
  if (!size_class.holes.empty()) {
    Slot* hole = size_class.holes.back();
    size_class.holes.pop_back();
    return hole;
  }
  if (size_class.slot_count % (kSegmentBytes / size_class.slot_bytes) == 0) add_segment(size_class);
  ++size_class.slot_count;
  memory_bytes_ += size_class.slot_bytes;
  return last_slot(size_class);
}

void BlockHeap::add_segment(SizeClass& size_class) {
  if (spare_segments_.empty()) {
    std::uint8_t* segment = spare_segments_.emplace_back(extents_.allocate(kSegmentBytes));
    // Page faults are the largest cost of a load. A class's first segment may stay almost empty.
    if (!size_class.segments.empty()) {
      ExtentPool::populate(segment, kSegmentBytes - size_class.slot_bytes);
    }
  }
  size_class.segments.push_back(spare_segments_.back());
  spare_segments_.pop_back();
  ASAN_POISON_MEMORY_REGION(size_class.segments.back(), kSegmentBytes);
}

BlockHeap::Slot* BlockHeap::last_slot(const SizeClass& size_class) noexcept {
  const std::size_t index = (size_class.slot_count - 1) % (kSegmentBytes / size_class.slot_bytes);
  return reinterpret_cast<Slot*>(size_class.segments.back() + index * size_class.slot_bytes);
}

// Shortens the class by its last slot.
void BlockHeap::remove_hole(SizeClass& size_class) {
  Slot* last = last_slot(size_class);
  if (last->owner == 0) {
    size_class.holes.back()->hole_index = last->hole_index;
    size_class.holes[last->hole_index] = size_class.holes.back();
    size_class.holes.pop_back();
  } else {
    const auto contents = bytes(last->owner);
    place(last->owner, contents.size());
    std::copy(contents.begin(), contents.end(), block(last->owner).data);
  }
  ASAN_POISON_MEMORY_REGION(last, size_class.slot_bytes);
  --size_class.slot_count;
  memory_bytes_ -= size_class.slot_bytes;

  std::uint8_t* segment = size_class.segments.back();
  if (reinterpret_cast<std::uint8_t*>(last) != segment) return;
  ASAN_UNPOISON_MEMORY_REGION(segment, kSegmentBytes);
  if (spare_segments_.size() < kSpareSegments) {
    spare_segments_.push_back(segment);
  } else {
    extents_.release(segment);
  }
  size_class.segments.pop_back();
}

}  // namespace hotpair::tables
