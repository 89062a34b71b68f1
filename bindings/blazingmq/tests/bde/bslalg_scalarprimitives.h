#pragma once
#include "bslma_allocator.h"
#include <new>
#include <type_traits>
namespace BloombergLP::bslalg {
struct ScalarPrimitives {
  // Passes the allocator on to types that can use it.
  template <class TYPE, class SOURCE>
  static void construct(TYPE* address, const SOURCE& source, bslma::Allocator* allocator) {
    if constexpr (std::is_constructible_v<TYPE, const SOURCE&, bslma::Allocator*>) {
      new (address) TYPE(source, allocator);
    } else {
      new (address) TYPE(source);
    }
  }
  template <class TYPE>
  static void copyConstruct(TYPE* address, const TYPE& source, bslma::Allocator* allocator) {
    construct(address, source, allocator);
  }
};
}
