// queuecore for C++17. These classes are header-only wrappers around queuecore.h, whose rules for threads, fibers, time
// and callbacks also apply to them.
//
// This header provides the Deduplicator, the memory tracker (Usage) and owning::Group, which is the recommended way to
// page. The History, the raw Group and the bare Cursor are lower-level. <queuecore/shared_group.hpp> adds a group that
// any thread may call, and <queuecore/read_pool.hpp> runs the reads of a blocking store on worker threads.
//
// Errors are exceptions of type queuecore::Error. Most outcomes that a caller must expect (full, not found, timeout,
// stopped) are return values instead, but a pull throws them, and so does an asynchronous request that cannot start to
// wait. Objects can be moved, not copied. The options are the structs of queuecore.h, whose struct_size the classes set
// for you.
//
// The classes do not compile with -fno-exceptions. Use queuecore.h in such a program.

#ifndef QUEUECORE_HPP
#define QUEUECORE_HPP

#include "queuecore/owning.hpp"

#endif
