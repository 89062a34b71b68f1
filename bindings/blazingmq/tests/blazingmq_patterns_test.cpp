// Tests the BlazingMQ drop-in with a broker's access patterns: how often it allocates, how much memory it retains, and
// how it handles timestamps that are out of order.
#include "../../../tests/harness/check.h"

#include <bmqc_orderedhashmapwithhistory.h>

#include <map>
#include <random>
#include <vector>

namespace {

using Key = std::uint64_t;
using Map = BloombergLP::bmqc::OrderedHashMapWithHistory<Key, Key>;

constexpr Map::TimeType second = 1'000'000'000;
constexpr Map::TimeType window = 300 * second;
constexpr std::size_t kib = 1024;

struct Allocator : BloombergLP::bslma::Allocator {
  ~Allocator() override { CHECK(bytes == 0); }
  void* allocate(std::size_t size) override {
    if (allocations == limit) throw std::bad_alloc();
    ++allocations;
    bytes += size;
    return sizes.emplace(::operator new(size), size).first->first;
  }
  void deallocate(void* block) override {
    if (block == nullptr) return;
    bytes -= sizes.at(block);
    sizes.erase(block);
    ::operator delete(block);
  }
  std::map<void*, std::size_t> sizes;
  std::size_t allocations = 0;
  std::size_t limit = SIZE_MAX;
  std::size_t bytes = 0;
};

Map::iterator add(Map& map, Key key, Map::TimeType time) {
  const auto result = map.insert(bsl::pair<Key, Key>(key, ~key), time);
  CHECK(result.second);
  return result.first;
}

void broadcast_allocates_nothing() {
  for (const Key batch : {1, 7, 30, 300}) {
    Allocator allocator;
    Map map(window, &allocator);
    for (Key round = 0; round < 1000; ++round) {
      if (round == 100) allocator.allocations = 0;
      for (Key i = 0; i < batch; ++i) add(map, round + i, second);
      CHECK(map.size() == batch && map.count(round) == 1 && map.count(round - 1) == 0);
      map.clear();
    }
    CHECK(allocator.allocations == 0);
  }
}

void a_backlog_allocates_rarely_and_its_memory_goes_back() {
  constexpr Key backlog = 400'000;
  for (const bool is_purged : {false, true}) {
    Allocator allocator;
    Map map(window, &allocator);
    for (Key key = 0; key < backlog; ++key) add(map, key, second);
    CHECK(allocator.allocations <= backlog / 100);
    if (is_purged) map.clear();
    // A prime step visits all keys, out of order.
    for (Key key = 0; !map.empty(); key += 7919) map.erase(map.find(key % backlog));
    for (int i = 0; i < 1000; ++i) map.gc(second + window, 1000);
    CHECK(allocator.bytes < 256 * kib);
  }
}

void messages_that_stay_do_not_pin_a_slab_each() {
  Allocator allocator;
  Map map(0, &allocator);
  for (Key key = 0; key < 200'000; ++key) {
    add(map, key, 0);
    if (key > 1000 && key % 200 != 0) map.erase(map.find(key - 1000));
  }
  CHECK(allocator.bytes < map.size() * kib / 2);
}

// The broker calls gc() after each batch of events, even one without a new message.
void frequent_gc_and_missing_times_cost_no_memory() {
  const auto bytes = [](bool calls_gc, bool has_missing_times) {
    Allocator allocator;
    Map map(window, &allocator);
    for (Key key = 0; key < 100'000; ++key) {
      map.erase(add(map, key, has_missing_times && key % 2 == 1 ? 0 : 5000 * second));
      if (calls_gc && key % 30 == 0) CHECK(map.gc(5000 * second) + map.gc(5000 * second) == 0);
    }
    return allocator.bytes;
  };
  const std::size_t limit = bytes(false, false) * 21 / 20;
  CHECK(bytes(true, false) < limit);
  CHECK(bytes(false, true) < limit);
}

void a_short_queue_is_small() {
  Allocator allocator;
  Map map(window, &allocator);
  add(map, 1, second);
  CHECK(allocator.bytes < 8 * kib);
}

void messages_survive_while_the_queue_grows_and_shrinks(Map::TimeType timeout, unsigned seed) {
  std::mt19937 random(seed);
  Allocator allocator;
  Map map(timeout, &allocator);
  std::vector<Key> live;
  Key next = 0;
  for (int round = 0; round < 60; ++round) {
    const std::size_t size = random() % (std::size_t{4} << (round % 15));
    for (; live.size() < size; ++next) live.push_back(add(map, next, second)->first);
    std::shuffle(live.begin(), live.end(), random);
    for (; live.size() > size / 2; live.pop_back()) {
      map.erase(map.find(live.back()));
      CHECK(map.count(live.back()) == 0 && map.isInHistory(live.back()) == (timeout != 0));
    }
    std::sort(live.begin(), live.end());
    Map::iterator it = map.begin();
    for (const Key key : live) {
      const auto again = map.insert(bsl::pair<Key, Key>(key, 0), second);
      CHECK(!again.second && again.first == it && map.find(key) == it && map.isInHistory(key));
      CHECK((it++)->second == ~key);
    }
    CHECK(it == map.end() && map.size() == live.size());
    if (random() % 4 == 0) {
      map.clear();
      for (; !live.empty(); live.pop_back()) CHECK(!map.isInHistory(live.back()));
    }
  }
}

// The first erase, or a backlog, moves the messages into the history. That can run out of memory at any point.
void keys_are_remembered_after_a_purge() {
  for (const Key count : {1, 1000, 4096, 4097, 10'000}) {
    Allocator allocator;
    Map map(window, &allocator);
    add(map, 0, 0);
    map.erase(add(map, count, 0));
    map.clear();
    for (Key key = 0; key < count; ++key) add(map, key, static_cast<Map::TimeType>(key));
    for (std::size_t blocks = 0; map.size() == count; blocks += 1 + blocks / 4) {
      allocator.limit = allocator.allocations + blocks;
      try {
        map.erase(map.begin());
      } catch (const std::bad_alloc&) {
        for (Key key = 0; key < count; ++key) CHECK(map.count(key) == 1);
      }
    }
    allocator.limit = SIZE_MAX;
    for (Key key = count - 1; key > 0; --key) map.erase(map.find(key));
    CHECK(map.gc(window - 1) == 0 && map.historySize() == count);
    for (Key key = 0; key < count; ++key) CHECK(map.isInHistory(key));
    map.gc(window + second);
    CHECK(map.historySize() == 0);
  }
}

// BlazingMQ's RemoteQueue inserts with time 0.
void inserts_without_a_time_forget_nothing() {
  constexpr Map::TimeType now = 5000 * second;
  for (const Key inserts : {30, 30'000}) {
    Map map(window);
    for (Key key = 0; key < 100; ++key) map.erase(add(map, key, now));
    for (Key key = 100; key < 100 + inserts; ++key) map.erase(add(map, key, 0));
    map.gc(now + window - 1);
    for (Key key = 0; key < 100; ++key) CHECK(map.isInHistory(key));
    map.gc(now + window + second);
    CHECK(map.historySize() == 0);
  }
}

} // namespace

int main() {
  broadcast_allocates_nothing();
  a_backlog_allocates_rarely_and_its_memory_goes_back();
  messages_that_stay_do_not_pin_a_slab_each();
  frequent_gc_and_missing_times_cost_no_memory();
  a_short_queue_is_small();
  messages_survive_while_the_queue_grows_and_shrinks(0, 1);
  messages_survive_while_the_queue_grows_and_shrinks(window, 2);
  keys_are_remembered_after_a_purge();
  inserts_without_a_time_forget_nothing();
}
