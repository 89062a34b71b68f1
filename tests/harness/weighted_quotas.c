// Selects weighted quotas in every group of a 0.2 library, whose default is equal quotas. loadable_library in
// scripts/common.sh links this in front of such a library, so that a comparison with it measures the same policy on both
// sides. All other calls go straight to the old library, so their instruction counts do not change.
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier): for RTLD_NEXT
#include <queuecore.h>

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>

typedef qc_status (*Create)(qc_usage *, const qc_group_options *, qc_group **);
typedef qc_status (*SetPolicy)(qc_group *, int);

enum { WEIGHTED_QUOTAS = 1 };

qc_status qc_group_create(qc_usage *parent, const qc_group_options *options, qc_group **out) {
    const Create create = (Create)dlsym(RTLD_NEXT, "qc_group_create");
    const SetPolicy set_policy = (SetPolicy)dlsym(RTLD_NEXT, "qc_group_set_policy");
    if (set_policy == NULL) {
        fputs("This library has no weighted quotas. To compare with its equal quotas, set QUOTAS=equal.\n", stderr);
        exit(2);
    }
    const qc_status status = create(parent, options, out);
    return status == QC_OK ? set_policy(*out, WEIGHTED_QUOTAS) : status;
}
