// queuecore for C++17: header-only, over queuecore.h, whose rules for threads, fibers, time and callbacks hold here too.
//
// Most brokers should include <queuecore/owning.hpp> instead, which adds the recommended owning::Group to this header. The
// raw Group and the bare Cursor here are lower-level. <queuecore/shared_group.hpp> adds a group that any thread may call,
// and <queuecore/read_pool.hpp> runs the reads of a blocking store on worker threads.
//
// Errors are exceptions of type queuecore::Error. Most outcomes that a caller must expect (full, not found, timeout, stopped)
// are return values instead, but a pull throws them, and so does an asynchronous request that cannot start to wait. Objects
// can be moved, not copied. Options are those of queuecore.h; struct_size is set here.
//
// The classes do not compile with -fno-exceptions. Use queuecore.h in such a program.

#ifndef QUEUECORE_HPP
#define QUEUECORE_HPP

#if __cplusplus < 201703L
#error "queuecore.hpp needs C++17"
#endif

#include "queuecore/chrono_history.hpp"
#include "queuecore/cursor.hpp"
#include "queuecore/group.hpp"
#include "queuecore/history.hpp"
#include "queuecore/usage.hpp"

#endif
