// Tests the drop-in for BlazingMQ's bmqc::OrderedHashMapWithHistory: the behaviour that its callers rely on, thousands
// of random operations compared with a simple model, copy constructors that throw, and allocation failures at every
// point.
#include "../../../tests/harness/check.h"

#include <bmqc_orderedhashmapwithhistory.h>

#include <array>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

using namespace BloombergLP;
using bmqc::OrderedHashMapWithHistory;

namespace {

struct OutOfMemory {};

// An allocator that can run out of memory, and checks that every block is freed.
struct Allocator : bslma::Allocator {
  ~Allocator() override { CHECK(blocks.empty()); }
  void* allocate(std::size_t size) override {
    if (left == 0) throw OutOfMemory();
    --left;
    return *blocks.insert(::operator new(size)).first;
  }
  void deallocate(void* block) override {
    CHECK(!block || blocks.erase(block) == 1);
    ::operator delete(block);
  }
  std::set<void*> blocks;
  unsigned left = -1;
};

// A value whose copy constructor can throw, and that counts its live instances.
struct Value {
  static inline int objects = 0;
  static inline bool throws = false;
  explicit Value(int n) : number(std::to_string(n)) { ++objects; }
  Value(const Value& other) : number(other.number) {
    if (throws) throw std::runtime_error("copy");
    ++objects;
  }
  ~Value() { --objects; }
  std::string number;
};

using Key = std::uint64_t;
using Map = OrderedHashMapWithHistory<Key, Value>;
using Element = bsl::pair<Key, Value>;

Map::iterator add(Map& map, Key key, Map::TimeType time) {
  auto result = map.insert(Element(key, Value(key)), time);
  CHECK(result.second && result.first->first == key && result.first->second.number == std::to_string(key));
  return result.first;
}

void keys_expire_a_window_after_their_insert() {
  Allocator allocator;
  Map map(10, &allocator);
  map.erase(add(map, 1, 100));
  CHECK(map.gc(109) == 0 && map.isInHistory(1));
  CHECK(map.gc(110) == 1 && !map.isInHistory(1));
}

void a_live_key_is_inserted_once_and_a_historical_key_again() {
  Allocator allocator;
  Map map(10, &allocator);
  const Map::iterator first = add(map, 1, 100);
  auto duplicate = map.insert(Element(1, Value(7)), 101);
  CHECK(!duplicate.second && duplicate.first == first && first->second.number == "1");
  CHECK(map.size() == 1 && map.historySize() == 0);
  map.erase(first);
  CHECK(map.size() == 0 && map.historySize() == 1 && map.empty());
  CHECK(map.find(1) == map.end() && map.count(1) == 0 && map.isInHistory(1));
  map.erase(add(map, 1, 105));
  // Reinserting a key restarts its deduplication window.
  CHECK(map.gc(114) == 0 && map.isInHistory(1));
  CHECK(map.gc(115) == 1 && map.historySize() == 0);
}

void insertUnique_also_rejects_historical_keys() {
  Allocator allocator;
  Map map(10, &allocator);
  const auto first = map.insertUnique(Element(1, Value(1)), 100);
  CHECK(first.second && first.first == map.begin());
  const auto live = map.insertUnique(Element(1, Value(1)), 101);
  CHECK(!live.second && live.first == first.first);
  map.erase(first.first);
  const auto historical = map.insertUnique(Element(1, Value(1)), 109);
  CHECK(!historical.second && historical.first == map.end() && map.empty());
  CHECK(map.insertUnique(Element(1, Value(1)), 110).second);
}

void erase_keeps_history_unless_the_given_time_is_past_the_window() {
  Allocator allocator;
  Map map(1, &allocator);
  for (Key key = 1; key <= 8; ++key) add(map, key, key);  // Each insert lets the one before it expire.
  CHECK(map.size() == 8);
  map.erase(map.find(1));
  map.erase(map.find(2), 2);
  map.erase(map.find(3), 3);  // This time precedes the latest insert.
  CHECK(map.isInHistory(1) && map.isInHistory(2) && map.isInHistory(3) && map.historySize() == 3);
  map.erase(map.find(4), 5);
  CHECK(!map.isInHistory(4) && map.historySize() == 3);
  CHECK(map.gc(100) == 3 && map.size() == 4);
}
// A call's timestamp may be slightly behind an earlier call's, and the erases may come in any order.
// This also holds if a call's timestamp is slightly behind an earlier call's, regardless of the order of the erases.
void gc_removes_every_key_whose_time_has_come() {
  for (const bool is_backward : {false, true}) {
    Allocator allocator;
    Map map(1, &allocator);
    for (Key key = 1; key <= 10; ++key) add(map, key, key);
    for (Key i = 1; i <= 10; ++i) map.erase(map.find(is_backward ? 11 - i : i));
    CHECK(map.historySize() == 10);
    for (Key key = 1; key <= 10; ++key) {
      map.gc(key + 1);
      CHECK(!map.isInHistory(key));
    }
  }
}

void gc_stops_at_the_batch_size() {
  Allocator allocator;
  Map map(1000, &allocator);
  for (Key key = 0; key < 20; ++key) add(map, key, 0);
  CHECK(map.gc(1000) == 0);
  for (Key key = 20; key < 40; ++key) add(map, key, 1000);
  for (Key key = 20; key < 40; ++key) map.erase(map.find(key));
  CHECK(map.gc(1999, 5) == 0);
  CHECK(map.gc(2000, 5) == -5 && map.gc(2000, 5) == -5);
  CHECK(map.gc(2000, 100) == 10 && map.gc(2000, 100) == 0);
}

void live_elements_count_toward_the_batch() {
  Allocator allocator;
  Map map(1000, &allocator);
  for (Key key = 0; key < 20; ++key) add(map, key, 0);
  for (Key key = 10; key < 20; ++key) map.erase(map.find(key));
  CHECK(map.gc(1000, 15) == -5 && map.gc(1000, 15) == 5 && map.size() == 10);
}

void without_a_window_there_is_no_history() {
  Allocator allocator;
  for (Map::TimeType window : {0, -1}) {
    Map map(window, &allocator);
    map.erase(add(map, 1, 100));
    CHECK(!map.isInHistory(1) && map.historySize() == 0);
    map.erase(add(map, 1, 100), 50);
    CHECK(!map.isInHistory(1) && map.gc(200) == 0);
  }
}

void an_old_end_refers_to_the_next_element() {
  Allocator allocator;
  Map map(10, &allocator);
  Map::iterator begin = map.begin(), end = map.end();
  CHECK(begin == end);
  add(map, 1, 0);
  CHECK(begin == end && end != map.end() && end->first == 1);
  const Map::iterator next = map.end();
  CHECK(!map.insert(Element(1, Value(1)), 0).second && next == map.end());
  add(map, 2, 0);
  CHECK(next->first == 2 && ++end == next && ++end == map.end());
}

void iterators_stay_valid_and_follow_the_order_of_insertion() {
  Allocator allocator;
  Map map(10, &allocator);
  std::vector<Map::iterator> all;
  for (Key key = 0; key < 5000; ++key) all.push_back(add(map, key, key));
  // Erase every other message while iterating.
  for (Map::iterator next = map.begin(); next != map.end();) {
    const Map::iterator current = next++;
    if (current->first % 2) map.erase(current);
  }
  Key key = 0;
  for (Map::const_iterator it = map.begin(); it != map.end(); it++, key += 2) {
    CHECK(it->first == key && it == all[key] && (*it).second.number == std::to_string(key));
  }
  CHECK(key == 5000);
}

void clear_forgets_everything() {
  Allocator allocator;
  Map map(10, &allocator);
  map.erase(add(map, 1, 100));
  add(map, 2, 100);
  map.clear();
  CHECK(map.empty() && map.size() == 0 && map.historySize() == 0 && map.begin() == map.end());
  CHECK(!map.isInHistory(1) && !map.isInHistory(2) && Value::objects == 0);
  add(map, 1, 50);
}

void keys_of_16_bytes_and_the_default_allocator_work() {
  typedef std::array<char, 16> Guid;
  OrderedHashMapWithHistory<Guid, std::string, int> map(10);
  Guid one{}, two{};
  two[15] = 1;
  CHECK(map.insert(bsl::pair<const Guid, std::string>(one, "one"), 0).second);
  CHECK(map.insert(bsl::pair<const Guid, const char*>(two, "two"), 0).second);
  CHECK(map.find(one)->second == "one" && map.find(two)->second == "two");
}

// The map together with a model of its contents. Until gc() runs, an expired key may or may not be in the history.
struct MapAndModel {
  static constexpr Map::TimeType window = 100;
  Map map;
  std::vector<Key> live;                  // in order
  std::map<Key, Map::TimeType> inserted;  // live and remembered keys
  Map::TimeType now = 1;

  explicit MapAndModel(Allocator& allocator) : map(window, &allocator) {}
  bool is_live(Key key) const { return std::find(live.begin(), live.end(), key) != live.end(); }
  bool is_remembered(Key key) const { return inserted.count(key) && !is_live(key) && now - inserted.at(key) < window; }

  void insert(Key key, bool unique) {
    const Element element(key, Value(key));
    const Map::iterator end = map.end();
    const auto result = unique ? map.insertUnique(element, now) : map.insert(element, now);
    const bool added = !is_live(key) && !(unique && is_remembered(key));
    CHECK(result.second == added && (result.first == end) == !is_live(key));
    if (!added) return;
    live.push_back(key);
    inserted[key] = now;
  }

  void erase(std::size_t place, Map::TimeType before) {
    const Key key = live[place];
    if (before == 0) {
      map.erase(map.find(key));
    } else {
      map.erase(map.find(key), now - before);
      if (now - before - inserted[key] >= window) inserted.erase(key);
    }
    live.erase(live.begin() + place);
  }

  void gc(unsigned batch) {
    const std::size_t before = map.historySize();
    const int result = map.gc(now, batch);
    CHECK(std::size_t(std::abs(result)) == before - map.historySize() && (result >= 0 || batch));
    if (result < 0 || batch) return;
    for (auto it = inserted.begin(); it != inserted.end();) {
      it = is_live(it->first) || is_remembered(it->first) ? std::next(it) : inserted.erase(it);
    }
    CHECK(map.historySize() == inserted.size() - live.size());
  }

  void check(Key keys) {
    CHECK(map.size() == live.size() && map.empty() == live.empty() && Value::objects == int(live.size()));
    Map::iterator it = map.begin();
    for (Key key : live) CHECK((it++)->first == key);
    CHECK(it == map.end());
    for (Key key = 0; key < keys; ++key) {
      const Map::iterator found = map.find(key);
      if (is_live(key)) {
        CHECK(found->first == key && found->second.number == std::to_string(key) && map.count(key) == 1);
      } else {
        CHECK(found == map.end() && map.count(key) == 0);
      }
      if (is_live(key) || is_remembered(key)) CHECK(map.isInHistory(key));
      if (!inserted.count(key)) CHECK(!map.isInHistory(key));
    }
  }
};

void random_operations_agree_with_a_simple_model() {
  for (unsigned seed = 0; seed < 20; ++seed) {
    std::mt19937 random(seed);
    Allocator allocator;
    MapAndModel both(allocator);
    const Key keys = seed % 2 ? 30 : 300;
    unsigned failures = 0;
    for (int step = 0; step < 2000; ++step) {
      both.now += random() % 4;
      Value::throws = false;
      allocator.left = random() % 8 ? -1 : random() % 3;
      const unsigned choice = random() % 100;
      try {
        if (choice < 50) {
          const Element element(random() % keys, Value(0));
          Value::throws = random() % 16 == 0;
          both.insert(element.first, choice < 20);
        } else if (choice < 90) {
          if (!both.live.empty()) both.erase(random() % both.live.size(), random() % 3 * 60);
        } else {
          both.gc(random() % 5);
        }
      } catch (const OutOfMemory&) {
        ++failures;
      } catch (const std::runtime_error& error) {
        CHECK(error.what() == std::string("copy"));
        ++failures;
      }
      if (step % 16 == 0) both.check(keys);
    }
    CHECK(failures > 10);
  }
  Value::throws = false;  // The last step may have set this, because steps depend on the map's random hash seed.
}

// Repeats a call until it succeeds, with an allocator that fails one allocation later each time.
template <class Call, class Check>
unsigned at_every_point(Allocator& allocator, Call call, Check unchanged) {
  for (unsigned blocks = 0;; ++blocks) {
    allocator.left = blocks;
    try {
      call();
      return blocks;
    } catch (const OutOfMemory&) {
      unchanged();
    }
  }
}

void a_full_allocator_changes_nothing() {
  Allocator allocator;
  at_every_point(allocator, [&] { Map map(10, &allocator); }, [&] { CHECK(allocator.blocks.empty()); });
  allocator.left = -1;
  Map map(10, &allocator);
  unsigned most = 0;
  for (Key key = 0; key < 20000; ++key) {
    const std::size_t live = map.size(), historical = map.historySize();
    const Map::iterator end = map.end();
    most = std::max(most, at_every_point(allocator, [&] { add(map, key, 0); }, [&] {
      CHECK(map.size() == live && map.historySize() == historical && map.end() == end && !map.isInHistory(key));
    }));
    if (key % 3) map.erase(map.find(key));
  }
  CHECK(most > 1);
  CHECK(map.gc(10) > 0 && map.historySize() == 0);
}

}  // namespace

int main() {
  keys_expire_a_window_after_their_insert();
  a_live_key_is_inserted_once_and_a_historical_key_again();
  insertUnique_also_rejects_historical_keys();
  erase_keeps_history_unless_the_given_time_is_past_the_window();
  gc_removes_every_key_whose_time_has_come();
  gc_stops_at_the_batch_size();
  live_elements_count_toward_the_batch();
  without_a_window_there_is_no_history();
  an_old_end_refers_to_the_next_element();
  iterators_stay_valid_and_follow_the_order_of_insertion();
  clear_forgets_everything();
  keys_of_16_bytes_and_the_default_allocator_work();
  random_operations_agree_with_a_simple_model();
  a_full_allocator_changes_nothing();
  CHECK(Value::objects == 0);
}
