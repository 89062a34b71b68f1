// Declares the names that our header of the same name requires from BlazingMQ's. The OTHER_ macros in this directory
// imitate a version of BlazingMQ whose types have changed.
#pragma once
#include <functional>
#include <type_traits>
#include <utility>
namespace BloombergLP::bmqc {

template <class KEY, class VALUE, class HASH = std::hash<KEY>, class ELEMENT = std::pair<const KEY, VALUE>>
class OrderedHashMap {};

class OrderedHashMap_Link {
  using Pointer = OrderedHashMap_Link*;
  Pointer after_, before_, chain_;
#ifdef OTHER_LINK
  Pointer chain_backwards_;
#endif

 public:
  Pointer nextInList() const { return after_; }
  Pointer prevInList() const { return before_; }
  Pointer nextInBucket() const { return chain_; }
  void setNextInList(Pointer to) { after_ = to; }
  void setPrevInList(Pointer to) { before_ = to; }
  void setNextInBucket(Pointer to) { chain_ = to; }
};

template <class ELEMENT>
class OrderedHashMap_Node : public OrderedHashMap_Link {
  ELEMENT element_;

 public:
  OrderedHashMap_Node() = delete;
  ELEMENT& value() { return element_; }
};

template <class ELEMENT>
class OrderedHashMap_SequentialIterator {
  template <class, class, class, class>
  friend class OrderedHashMap;
  template <class>
  friend class OrderedHashMap_SequentialIterator;
  using Const = OrderedHashMap_SequentialIterator<const ELEMENT>;

  explicit OrderedHashMap_SequentialIterator(OrderedHashMap_Link* at) : d_link_p(at) {}
  OrderedHashMap_Link* d_link_p;

 public:
  template <class MUTABLE, class = std::enable_if_t<std::is_same_v<const MUTABLE, ELEMENT>>>
  OrderedHashMap_SequentialIterator(OrderedHashMap_SequentialIterator<MUTABLE> from) : d_link_p(from.d_link_p) {}
  ELEMENT& operator*() const { return static_cast<OrderedHashMap_Node<std::remove_const_t<ELEMENT>>*>(d_link_p)->value(); }
  ELEMENT* operator->() const { return &**this; }
  auto& operator++() { return *this = OrderedHashMap_SequentialIterator(d_link_p->nextInList()); }
  auto& operator--() { return *this = OrderedHashMap_SequentialIterator(d_link_p->prevInList()); }
  bool operator==(Const other) const { return d_link_p == other.d_link_p; }
  bool operator!=(Const other) const { return d_link_p != other.d_link_p; }
};
}
