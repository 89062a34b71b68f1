// Adds a check to BlazingMQ's header of the same name. If BlazingMQ changed the hash or the class of this map, the broker
// would otherwise compile, and stall again.

#ifndef INCLUDED_QUEUECORE_MQBS_VIRTUALSTORAGE
#define INCLUDED_QUEUECORE_MQBS_VIRTUALSTORAGE

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wpedantic" // BlazingMQ turns on all warnings of Clang
#include_next <mqbs_virtualstorage.h>
#pragma GCC diagnostic pop

#include <bmqc_orderedhashmap.h>

static_assert(queuecore::blazingmq::isLinearHashMap<BloombergLP::mqbs::VirtualStorage::DataStream>,
              "queuecore does not support this BlazingMQ: its map of messages has another type");

#endif
