// Tests our bmqc::OrderedHashMap by comparing random operations with a simple model, including failing allocations. It
// also checks the cost of an insert, counted in hashes, comparisons and bytes written.
#include "../../../../tests/harness/check.h"
#include "../../../../tests/harness/sample.hpp"

#include <mqbs_datastore.h>
#include <mqbs_virtualstorage.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <list>
#include <map>
#include <random>
#include <stdexcept>

using namespace BloombergLP;

namespace {

struct OutOfMemory {};

// An allocator that can run out of memory, fills new blocks with garbage, and checks that all blocks are freed.
struct Allocator : bslma::Allocator {
  static constexpr char GARBAGE = 0x5a;
  ~Allocator() override { CHECK(blocks.empty()); }
  void* allocate(std::size_t size) override {
    if (left == 0) throw OutOfMemory();
    --left;
    void* const block = std::memset(::operator new(size), GARBAGE, size);
    blocks[block] = size;
    return block;
  }
  void deallocate(void* block) override {
    CHECK(blocks.erase(block) == 1);
    ::operator delete(block);
  }
  std::map<void*, std::size_t> blocks;
  std::size_t left = SIZE_MAX;
};

// A key that counts its hashes and comparisons. Equal keys differ in their bytes, as keys with padding do.
struct Key {
  static inline std::size_t uses = 0;
  std::uint64_t hash() const { return ++uses, number; }
  bool operator==(const Key& other) const { return ++uses, number == other.number && twin == other.twin; }
  std::uint64_t number;
  bool twin = false; // makes another key with the same hash
  std::size_t padding = uses;
};

// An element in a map owns a block of the map's allocator. So a copy can throw, and a missing destructor call is a leak.
struct Element {
  Element(Key key, int value) : first(key), second(value) {}
  Element(const Element& other, bslma::Allocator* from)
      : first(other.first), second(other.second), allocator(from), block(from->allocate(1)) {}
  Element(const Element&) = delete;
  ~Element() {
    if (allocator) allocator->deallocate(block);
  }
  const Key first;
  int second;
  bslma::Allocator* allocator = nullptr;
  void* block = nullptr;
};

using Records = bmqc::OrderedHashMap<Key, int, mqbs::DataStoreRecordKeyHashAlgo, Element>;
using Messages = bmqc::OrderedHashMap<Key, int, bslh::Hash<bmqt::MessageGUIDHashAlgo>, Element>;
static_assert(!queuecore::blazingmq::isLinearHashMap<bmqc::OrderedHashMap<Key, int>>, "other hashes keep BlazingMQ's class");

// Applies each operation to a map and to a list. The list holds the iterator of each element from its insert on.
template <typename Map>
class ModelTest {
 public:
  explicit ModelTest(unsigned seed) : random_(seed) {}

  void run(unsigned keys, std::uint64_t stride) {
    for (int step = 0; step < 8000; ++step) {
      const Key key{random_() % keys * stride, random_() % 2 == 0};
      const bool growing = step / 2000 % 2 == 0;
      if (random_() % 3000 == 0) clear();
      else if (random_() % 10 < (growing ? 8 : 3)) insert(key, step, random_() % 4 == 0);
      else if (random_() % 2 == 0) erase_key(key);
      else if (!model_.empty()) erase_element(std::next(model_.begin(), random_() % model_.size()));
      CHECK(map_.size() == model_.size() && map_.empty() == model_.empty() && map_.end() == end_);
      if (step % 50 == 0) compare_all();
    }
  }

 private:
  struct Entry {
    Key key;
    int value;
    typename Map::iterator held;
  };
  using Place = typename std::list<Entry>::iterator;

  Place find(const Key& key) {
    const Place place = std::find_if(model_.begin(), model_.end(), [&](const Entry& entry) { return entry.key == key; });
    CHECK(map_.find(key) == held_at(place) && map_.count(key) == (place != model_.end()));
    return place;
  }
  typename Map::iterator held_at(Place place) { return place == model_.end() ? end_ : place->held; }

  void insert(const Key& key, int value, bool in_front) {
    const Place present = find(key);
    allocator_.left = random_() % 16;
    try {
      const auto [element, added] = in_front ? map_.rinsert({key, value}) : map_.insert({key, value});
      CHECK(added == (present == model_.end()));
      if (!added) {
        CHECK(element == present->held);
      } else if (in_front) {
        model_.push_front({key, value, element});
      } else {
        CHECK(element == end_);
        model_.push_back({key, value, element});
        end_ = map_.end();
      }
    } catch (const OutOfMemory&) {
      CHECK(find(key) == present);
      compare_all();
    }
  }
  void erase_key(const Key& key) {
    const Place place = find(key);
    allocator_.left = 0;
    CHECK(map_.erase(key) == (place != model_.end()));
    if (place != model_.end()) model_.erase(place);
  }
  void erase_element(Place place) {
    allocator_.left = 0;
    const auto next = map_.erase(place->held);
    CHECK(next == held_at(model_.erase(place)));
  }
  void clear() {
    allocator_.left = 0;
    map_.clear();
    for (const Entry& entry : model_) CHECK(map_.count(entry.key) == 0);
    model_.clear();
  }

  void compare_all() const {
    auto element = map_.cbegin();
    for (const Entry& entry : model_) {
      CHECK(element == entry.held && element == map_.find(entry.key));
      CHECK(element->first == entry.key && element->second == entry.value);
      ++element;
    }
    CHECK(element == map_.cend());
    for (auto entry = model_.rbegin(); entry != model_.rend(); ++entry) CHECK(--element == entry->held);
  }

  std::mt19937 random_;
  Allocator allocator_;
  Map map_{&allocator_};
  typename Map::iterator end_ = map_.end();
  std::list<Entry> model_;
};

void random_operations_agree_with_a_simple_model() {
  unsigned seed = 0;
  for (const unsigned keys : {3, 40, 300, 5000}) {
    for (const std::uint64_t stride : {1ULL, 64ULL, 1ULL << 32}) {
      if (is_sample && stride != 64) continue;
      printf("seed %u\n", ++seed);
      fflush(stdout);
      ModelTest<Records>(seed).run(keys, stride);
      ModelTest<Messages>(seed).run(keys, stride);
    }
  }
}

// Lets the first allocation fail, then the second, and so on until `action` succeeds.
template <typename Action, typename Check>
void fail_each_allocation(Allocator& allocator, Action action, Check check_after_failure) {
  for (std::size_t allowed = 0;; ++allowed) {
    allocator.left = allowed;
    try {
      action();
      CHECK(allowed > 0);
      return;
    } catch (const OutOfMemory&) {
      check_after_failure();
    }
  }
}

void a_failed_insert_changes_nothing_and_loses_no_node() {
  Allocator allocator, never_full;
  Records map(&allocator), reference(&never_full);
  for (std::uint64_t n = 0; n < 300; ++n) {
    const auto add = [n](Records& to) { CHECK((n % 3 == 1 ? to.rinsert({{n}, 0}) : to.insert({{n}, 0})).second); };
    const auto end = map.end();
    fail_each_allocation(
        allocator, [&] { add(map); },
        [&] {
          CHECK(map.size() == n && map.end() == end && map.count({n}) == 0);
          for (const Element& element : reference) CHECK(map.count(element.first) == 1);
        });
    add(reference);
    CHECK(allocator.blocks.size() == never_full.blocks.size());
  }
}

void inserting_a_present_key_allocates_nothing() {
  Allocator allocator;
  Records map(&allocator);
  for (std::uint64_t n = 0; n < 100; ++n) {
    allocator.left = SIZE_MAX;
    map.insert({{n}, 0});
    allocator.left = 0;
    CHECK(!map.insert({{n}, 0}).second && !map.rinsert({{n}, 0}).second);
  }
}

void erasing_what_is_no_element_fails_an_assertion() {
  Records map, other;
  for (const auto wrong : {map.end(), other.insert({{1}, 0}).first}) {
    try {
      map.erase(wrong);
      CHECK(false);
    } catch (const std::logic_error&) {
      CHECK(map.empty() && other.size() == 1);
    }
  }
}

void a_copy_has_the_same_order_and_its_own_allocator() {
  Allocator allocator, other;
  Messages map(&allocator);
  for (int n = 0; n < 40; ++n) map.insert({{std::uint64_t(n)}, n});
  fail_each_allocation(
      other,
      [&] {
        const Messages copy(map, &other);
        int n = 0;
        for (const Element& element : copy) CHECK(element.second == n++ && element.allocator == &other);
        CHECK(n == 40);
      },
      [&] { CHECK(other.blocks.empty()); });
  CHECK(Messages(map).get_allocator() == bslma::Default::allocator(nullptr));
}

void each_insert_visits_few_elements_whatever_the_stride() {
  constexpr std::uint64_t count = 40000;
  for (const std::uint64_t stride : {1ULL, 3ULL, 64ULL, 256ULL, 1ULL << 16, 1ULL << 32}) {
    Records map;
    Key::uses = 0;
    for (std::uint64_t n = 0; n < count; ++n) {
      const std::size_t before = Key::uses;
      map.insert({{n * stride}, 0});
      CHECK(Key::uses - before < 32);
    }
    CHECK(Key::uses < 5 * count);
  }
}

void erasing_the_first_element_visits_no_other() {
  Messages map;
  for (std::uint64_t n = 0; n < 1000; ++n) n % 2 ? map.insert({{n}, 0}) : map.rinsert({{n}, 0});
  while (!map.empty()) {
    Key::uses = 0;
    map.erase(map.begin());
    CHECK(Key::uses == 2); // one hash, one comparison
  }
}

void buckets_are_not_written_ahead_of_their_use() {
  Allocator allocator;
  Records map(1000000, &allocator);
  for (std::uint64_t n = 0; n < 4096 + 10; ++n) map.insert({{n}, 0});
  const auto [block, size] =
      *std::max_element(allocator.blocks.begin(), allocator.blocks.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  CHECK(size == 4096 * sizeof(void*));
  const char* const bytes = static_cast<char*>(block);
  CHECK(std::all_of(bytes + 10 * sizeof(void*), bytes + size, [](char byte) { return byte == Allocator::GARBAGE; }));
}

} // namespace

int main() {
  random_operations_agree_with_a_simple_model();
  a_failed_insert_changes_nothing_and_loses_no_node();
  inserting_a_present_key_allocates_nothing();
  erasing_what_is_no_element_fails_an_assertion();
  a_copy_has_the_same_order_and_its_own_allocator();
  each_insert_visits_few_elements_whatever_the_stride();
  erasing_the_first_element_visits_no_other();
  buckets_are_not_written_ahead_of_their_use();
}
