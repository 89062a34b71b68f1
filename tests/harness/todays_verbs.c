// Gives an older library the signatures of today's qc_group_ack() and qc_group_remove_message(). loadable_library in
// scripts/common.sh links this in front of such a library, so that today's programs can use it as a baseline.
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier): for RTLD_NEXT
#include <queuecore.h>

#include <dlfcn.h>

typedef qc_status (*Remove)(qc_group *, qc_queue_id, uint64_t);

qc_status qc_group_settle(qc_group *group, qc_queue_id queue, uint64_t sequence, uint64_t *user);

// The jump adds two instructions to the baseline's count.
qc_status qc_group_ack(qc_group *group, qc_queue_id queue, uint64_t sequence, uint64_t *user) {
    return qc_group_settle(group, queue, sequence, user);
}

// The old call does not return a body in flight, so an owning group would leak that.
qc_status qc_group_remove_message(qc_group *group, qc_queue_id queue, uint64_t sequence, uint64_t *user) {
    *user = 0;
    return ((Remove)dlsym(RTLD_NEXT, "qc_group_remove_message"))(group, queue, sequence);
}
