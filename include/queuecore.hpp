// queuecore for C++17: header-only, over queuecore.h, whose rules for threads, fibers, time and callbacks hold here too.
//
// Errors are exceptions of type queuecore::Error. What a caller must expect (full, not found, timeout, stopped) is a return
// value instead. Objects can be moved, not copied. Options are those of queuecore.h; struct_size is set here.
//
// For stored queues, include <queuecore/owning.hpp>. It adds the group that owns its bodies. <queuecore/shared_group.hpp>
// adds one that any thread may call, and <queuecore/read_pool.hpp> runs the reads of a blocking store on worker threads.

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
