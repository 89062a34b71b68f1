// This file compiles as it is. With each macro that CMakeLists.txt defines, the compiler must refuse it.
#include <mqbs_datastore.h>
#include <mqbs_virtualstorage.h>

int main() {
  BloombergLP::mqbs::DataStoreConfig::Records map, other;
#if defined(ASSIGN)
  map = other;
#elif defined(ERASE_RANGE)
  map.erase(map.begin(), map.end());
#elif defined(BUCKET_ITERATOR)
  map.begin(0);
#endif
}
