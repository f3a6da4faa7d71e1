// Runs of pages for the segments and large blocks of one BlockHeap.
//
// With a mapping for each, scattered deletions would exceed vm.max_map_count, which is often
// 65,530. Extents of a similar size therefore share a chunk of about 16 MiB. A freed extent's pages
// return to the system at once, and its addresses when the whole chunk is free.
//
// The process ends if the system refuses memory, because a change must not be half applied.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/mapped_region.hpp"

namespace hotpair::tables {

class ExtentPool {
 public:
  // The extent lasts until it is released, or the pool is destroyed.
  std::uint8_t* allocate(std::size_t bytes);
  void release(std::uint8_t* extent);

  // Faults in the start of an extent with one call. Does nothing before Linux 5.14 or elsewhere.
  static void populate(std::uint8_t* extent, std::size_t bytes) noexcept;

 private:
  struct Chunk {
    MappedRegion region;
    std::size_t extent_bytes = 0;
    std::vector<std::uint8_t*> unused;
  };

  Chunk& chunk_with_room(std::size_t extent_bytes);

  // By address.
  std::map<const std::uint8_t*, Chunk> chunks_;
  // The extent size and the address of each chunk that has an unused extent.
  std::set<std::pair<std::size_t, const std::uint8_t*>> with_room_;
};

}  // namespace hotpair::tables
