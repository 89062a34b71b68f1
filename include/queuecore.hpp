// queuecore for C++17: header-only, over queuecore.h, whose rules for threads, fibers, time and callbacks hold here too.
//
// It has the Deduplicator, the memory tracker and owning::Group, which is the recommended way to page. The History, the raw
// Group and the bare Cursor are lower-level. <queuecore/shared_group.hpp> adds a group that any thread may call, and
// <queuecore/read_pool.hpp> runs the reads of a blocking store on worker threads.
//
// Errors are exceptions of type queuecore::Error. Most outcomes that a caller must expect (full, not found, timeout, stopped)
// are return values instead, but a pull throws them, and so does an asynchronous request that cannot start to wait. Objects
// can be moved, not copied. Options are those of queuecore.h; struct_size is set here.
//
// The classes do not compile with -fno-exceptions. Use queuecore.h in such a program.

#ifndef QUEUECORE_HPP
#define QUEUECORE_HPP

#include "queuecore/owning.hpp"

#endif
