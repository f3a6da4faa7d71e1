// Fuzzes changes and pages: refused ones change nothing, accepted ones leave a valid tree, and an
// earlier snapshot still loads into a store with the earlier digest.
#include <string>

#include "fuzz_input.hpp"
#include "tables/row_snapshot.hpp"
#include "tables/row_store.hpp"
#include "test/tree_invariants.hpp"

namespace hotpair::fuzz {
namespace {

using namespace tables;

// Expands a few bytes of input to enough records to split and merge nodes.
Bytes make_records(Input& input) {
  const auto space = static_cast<std::uint16_t>(input.below(3));
  std::string key(input.below(9) * 256 + input.below(2), 'k');
  const bool deletes = input.flag();
  const std::string value(deletes ? 0 : input.below(256) * 3, 'v');
  std::uint8_t last = input.byte();
  Bytes records;
  for (std::size_t count = input.below(32); count > 0; --count) {
    if (!key.empty()) key.back() = static_cast<char>(last++);
    const std::size_t at = records.size();
    records.resize(at + record_size({space, key}, value));
    write_record(&records[at], {space, key}, value);
    if (deletes) store_little(&records[at + 4], kDeletion);
  }
  damage(input, records);
  records.shrink_to_fit();
  return records;
}

void change(RowStore& store, Input& input) {
  const Bytes records = input.flag() ? make_records(input) : input.bytes(input.byte());
  const std::uint64_t digest = store.digest();
  const std::size_t bytes = store.bytes();
  const bool is_page = input.flag();
  if (is_page ? store.load(records) : store.apply(records)) {
    CHECK(!is_page || store.bytes() == bytes + records.size());
  } else {
    CHECK(store.digest() == digest && store.bytes() == bytes);
  }
  check_tree(store.tree());
}

void run(Input input) {
  RowStore store;
  for (int round = 0; round < 3; ++round) {
    RowSnapshot snapshot(store.tree());
    const std::uint64_t digest = store.digest();
    Bytes page(store.bytes());
    for (std::size_t count = input.below(8); count > 0; --count) change(store, input);
    CHECK(snapshot.read(page) == std::ssize(page));
    RowStore copy;
    CHECK(copy.load(page) && copy.digest() == digest);
    check_tree(copy.tree());
  }
  check_tree(store.tree());
}

}  // namespace
}  // namespace hotpair::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  hotpair::fuzz::run({data, size});
  return 0;
}
