#include "tables/row_store.hpp"

#include "base/check.hpp"
#include "tables/entry_hash.hpp"

namespace hotpair::tables {
namespace {

constexpr std::size_t kScanBytes = std::size_t{256} << 10;
// Halving a batch of this size gives leaves that are about three quarters full.
constexpr std::size_t kLoadBatchBytes = 11 * kMaxNodeBytes;

}  // namespace

RowStore::RowStore(const RowStore& other)
    : tree_(other.tree_), bytes_(other.bytes_), digest_(other.digest_) {
  // The vector's copy constructor would need GLIBCXX_3.4.29.
  for (const std::size_t count : other.counts_) counts_.push_back(count);
}

void RowStore::set(const Record& record) {
  const auto old = tree_.seek(record.key);
  if (old) remove_from_totals(record.key, *old);
  if (!record.value) {
    if (old) tree_.erase();
    return;
  }
  add_to_totals(record.key, *record.value);
  const Cell cell = tree_.make_cell(record.key, *record.value);
  if (old) {
    tree_.replace(cell);
  } else {
    tree_.insert({&cell, 1});
  }
}

std::vector<std::uint8_t> RowStore::scan(const Range& range, std::size_t limit) const {
  std::vector<std::uint8_t> records;
  if (limit == 0) return records;
  records.reserve(2 * kMaxNodeBytes);
  std::size_t found = 0;
  tree_.scan(range, [&](Key key, std::string_view value) {
    const std::size_t at = records.size();
    records.resize(at + record_size(key, value));
    write_record(&records[at], key, value);
    ++found;
    return found < limit && records.size() - found * kRecordHeaderBytes < kScanBytes;
  });
  return records;
}

bool RowStore::apply(std::span<const std::uint8_t> changes) {
  for (auto rest = changes; !rest.empty();) {
    if (!take_record(rest)) return false;
  }
  while (const auto record = take_record(changes)) set(*record);
  return true;
}

bool RowStore::load(std::span<const std::uint8_t> page) {
  if (!can_load(page)) return false;
  std::vector<Cell> cells;
  while (!page.empty()) {
    cells.clear();
    for (std::size_t size = 0; size < kLoadBatchBytes && !page.empty();) {
      const auto [key, value] = take_record(page).value_or(Record{});
      CHECK(value.has_value());
      add_to_totals(key, *value);
      size += cells.emplace_back(tree_.make_cell(key, *value)).size();
    }
    tree_.seek_end();
    tree_.insert(cells);
  }
  return true;
}

bool RowStore::can_load(std::span<const std::uint8_t> page) {
  for (auto last = tree_.seek_end(); !page.empty();) {
    const auto record = take_record(page);
    if (!record || !record->value || (last && record->key <= *last)) return false;
    last = record->key;
  }
  return true;
}

void RowStore::add_to_totals(Key key, std::string_view value) {
  if (key.space >= counts_.size()) counts_.resize(std::size_t{key.space} + 1);
  ++counts_[key.space];
  bytes_ += record_size(key, value);
  digest_ += EntryHash::of(key, value);
}

void RowStore::remove_from_totals(Key key, std::string_view value) noexcept {
  --counts_[key.space];
  bytes_ -= record_size(key, value);
  digest_ -= EntryHash::of(key, value);
}

}  // namespace hotpair::tables
