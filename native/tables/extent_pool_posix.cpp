// See extent_pool.hpp.
#include <sys/mman.h>

#include <algorithm>
#include <bit>
#include <cstdio>
#include <cstdlib>
#include <iterator>

#include "tables/extent_pool.hpp"

namespace hotpair::tables {
namespace {

constexpr std::size_t kChunkBytes = std::size_t{16} << 20;
// The largest page size of the supported systems.
constexpr std::size_t kExtentStep = std::size_t{64} << 10;

// At most four sizes for each doubling. The excess is never touched, and so takes no memory.
std::size_t extent_size_for(std::size_t bytes) noexcept {
  const std::size_t step = std::max(kExtentStep, std::bit_floor(bytes) / 4);
  return (bytes + step - 1) / step * step;
}

MappedRegion map_or_abort(std::size_t bytes) {
  auto region = MappedRegion::open(bytes, "allocating table memory");
  if (region.ok()) return std::move(region).value();
  std::fprintf(stderr, "hotpair: out of memory: cannot allocate %zu bytes for tables (errno %d)\n",
               bytes, region.error().os_error);
  std::abort();
}

}  // namespace

std::uint8_t* ExtentPool::allocate(std::size_t bytes) {
  Chunk& chunk = chunk_with_room(extent_size_for(bytes));
  std::uint8_t* extent = chunk.unused.back();
  chunk.unused.pop_back();
  if (chunk.unused.empty()) with_room_.erase({chunk.extent_bytes, chunk.region.data()});
  return extent;
}

void ExtentPool::release(std::uint8_t* extent) {
  const auto found = std::prev(chunks_.upper_bound(extent));
  Chunk& chunk = found->second;
  ::madvise(extent, chunk.extent_bytes, MADV_DONTNEED);
  chunk.unused.push_back(extent);
  if (chunk.unused.size() * chunk.extent_bytes < chunk.region.size()) {
    with_room_.emplace(chunk.extent_bytes, found->first);
  } else {
    with_room_.erase({chunk.extent_bytes, found->first});
    chunks_.erase(found);
  }
}

void ExtentPool::populate([[maybe_unused]] std::uint8_t* extent,
                          [[maybe_unused]] std::size_t bytes) noexcept {
#if defined(MADV_POPULATE_WRITE)
  ::madvise(extent, bytes, MADV_POPULATE_WRITE);
#endif
}

ExtentPool::Chunk& ExtentPool::chunk_with_room(std::size_t extent_bytes) {
  const auto found = with_room_.lower_bound({extent_bytes, nullptr});
  if (found != with_room_.end() && found->first == extent_bytes) return chunks_[found->second];
  const std::size_t count = (kChunkBytes + extent_bytes - 1) / extent_bytes;
  MappedRegion region = map_or_abort(count * extent_bytes);
  std::uint8_t* start = region.data();
#if defined(MADV_NOHUGEPAGE)
  // A huge page would make the unused parts of a chunk resident.
  ::madvise(start, region.size(), MADV_NOHUGEPAGE);
#endif
  Chunk& chunk = chunks_[start] = {std::move(region), extent_bytes, {}};
  for (std::size_t at = count; at > 0; --at)
    chunk.unused.push_back(start + (at - 1) * extent_bytes);
  with_room_.emplace(extent_bytes, start);
  return chunk;
}

}  // namespace hotpair::tables
