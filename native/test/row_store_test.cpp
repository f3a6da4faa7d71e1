// The tree keeps its invariants and matches std::map, and its memory follows its contents.
#include "tables/row_store.hpp"

#include <list>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "harness.hpp"
#include "tables/row_snapshot.hpp"
#include "tree_invariants.hpp"

namespace {

using namespace hotpair::tables;
using Bytes = std::vector<std::uint8_t>;
using Model = std::map<std::string, std::string>;

Bytes records_of(const Model& model) {
  Bytes records;
  for (const auto& [key, value] : model) {
    const std::size_t at = records.size();
    records.resize(at + record_size({0, key}, value));
    write_record(&records[at], {0, key}, value);
  }
  return records;
}

struct Reader {
  RowSnapshot snapshot;
  Bytes expected;
  std::ptrdiff_t position = 0;

  // Returns false at the end.
  bool check_page(std::size_t size) {
    Bytes page(size);
    const std::ptrdiff_t length = snapshot.read(page);
    if (length < 0) return check_page(static_cast<std::size_t>(-length));
    CHECK(position + length <= std::ssize(expected));
    EXPECT(std::equal(page.begin(), page.begin() + length, expected.begin() + position));
    position += length;
    EXPECT(length > 0 || position == std::ssize(expected));
    return length > 0;
  }
};

// Grows and shrinks a store twice. A long common prefix makes the tree deep.
void compare_with_model(std::size_t prefix_bytes, std::size_t keys) {
  std::mt19937_64 random(hotpair::test::seed());
  std::list<Reader> readers;
  RowStore store;
  Model model;
  for (std::size_t step = 0; step < 12 * keys; ++step) {
    const std::size_t number = random() % keys;
    const std::string key = std::string(number % 3 * prefix_bytes, 'p') + std::to_string(number);
    EXPECT(model.contains(key) ? store.get({0, key}) == model[key] : !store.get({0, key}));
    if (step / (3 * keys) % 2 == 1 || random() % 8 == 0) {
      model.erase(key);
      store.set({{0, key}, std::nullopt});
    } else {
      const std::size_t size = random() % (random() % 300 == 0 ? 100'000 : 600);
      model[key] = std::string(size, static_cast<char>(step));
      store.set({{0, key}, model[key]});
    }
    if (random() % keys == 0) readers.push_back({RowSnapshot(store.tree()), records_of(model)});
    if (random() % keys < 4) check_tree(store.tree());
    if (readers.empty() || random() % 8 != 0) continue;
    if (random() % keys < 2) readers.push_back(readers.front());
    if (random() % keys < 2 || !readers.front().check_page(random() % 8000)) readers.pop_front();
  }
  readers.clear();
  check_tree(store.tree());
  RowStore loaded;
  EXPECT(loaded.load(records_of(model)));
  check_tree(loaded.tree());
  EXPECT_EQ(loaded.digest(), store.digest());
  for (const auto& entry : model) store.set({{0, entry.first}, std::nullopt});
  EXPECT_EQ(store.tree().heap()->block_count(), 1U);
  EXPECT(store.bytes() == 0 && store.digest() == 0 && store.count(0) == 0);
}

constexpr std::size_t kRows = 40'000;

std::string key_of(std::size_t number) { return std::to_string(1'000'000'000 + number); }

void fill(RowStore& store, std::size_t stride, std::size_t value_bytes) {
  const std::string value(value_bytes, 'v');
  for (std::size_t at = 0; at < kRows; ++at) store.set({{0, key_of(at * stride % kRows)}, value});
}

// The constant allows for the spare holes of each size class.
bool is_compact(const RowStore& store) {
  return store.memory_bytes() < store.bytes() * 11 / 10 + 600'000;
}

}  // namespace

TEST(short_keys_match_the_model) { compare_with_model(2, 3000); }
TEST(medium_keys_match_the_model) { compare_with_model(150, 1000); }
TEST(long_keys_match_the_model) { compare_with_model(1022, 400); }

TEST(memory_follows_inserts_updates_and_scattered_deletions) {
  for (const std::size_t stride : {std::size_t{1}, std::size_t{7919}, kRows - 1}) {
    RowStore store;
    fill(store, stride, 100);
    EXPECT(is_compact(store));
    fill(store, 7919, 110);
    EXPECT(is_compact(store));
    for (std::size_t at = 0; at < kRows; ++at) {
      if (at % 10 != 0) store.set({{0, key_of(at)}, std::nullopt});
    }
    EXPECT(is_compact(store));
    check_tree(store.tree());
  }
}

TEST(a_snapshot_keeps_only_what_it_has_yet_to_read) {
  RowStore store;
  fill(store, 1, 100);
  const BlockHeap& heap = *store.tree().heap();
  const std::size_t blocks = heap.block_count();
  Bytes page(store.bytes() / 2);
  RowSnapshot snapshot(store.tree());
  store.set({{0, key_of(0)}, std::string(100, 'w')});
  EXPECT_EQ(heap.block_count(), blocks + Node(heap, store.tree().root()).level() + 1);
  EXPECT(snapshot.read(page) > 0);
  EXPECT_EQ(heap.block_count(), blocks);
  fill(store, 1, 100);
  EXPECT(heap.block_count() < blocks * 16 / 10);
  EXPECT(snapshot.read(page) > 0);
  EXPECT_EQ(heap.block_count(), blocks);
  EXPECT(is_compact(store));
}

TEST_MAIN()
