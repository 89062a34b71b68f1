#pragma once
namespace BloombergLP::bslma {
template <class TYPE>
struct UsesBslmaAllocator;
}
