#pragma once
#include <bmqc_orderedhashmap.h>
namespace BloombergLP::mqbs {
// Each test key chooses its own hash.
class DataStoreRecordKeyHashAlgo {
 public:
  template <class KEY>
  auto operator()(const KEY& key) const {
    return key.hash();
  }
};
struct DataStoreConfig {
#ifdef OTHER_RECORD_HASH
  using Records = bmqc::OrderedHashMap<int, int>;
#else
  using Records = bmqc::OrderedHashMap<int, int, DataStoreRecordKeyHashAlgo>;
#endif
};
}
