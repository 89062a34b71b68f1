#pragma once
#include <bmqc_orderedhashmap.h>
#include <bslh_hash.h>
namespace BloombergLP::bmqt {
// Scatters the hash that a test key chooses.
class MessageGUIDHashAlgo {
 public:
  template <class KEY>
  auto operator()(const KEY& key) const {
    return __builtin_bswap64(key.hash() * 6364136223846793005U);
  }
};
}
namespace BloombergLP::mqbs {
struct VirtualStorage {
#ifdef OTHER_GUID_HASH
  using DataStream = bmqc::OrderedHashMap<int, int>;
#else
  using DataStream = bmqc::OrderedHashMap<int, int, bslh::Hash<bmqt::MessageGUIDHashAlgo>>;
#endif
};
}
