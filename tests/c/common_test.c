/* Status codes, versions and the last error. */
#include "../harness/check.h"
#include <queuecore.h>
#include <string.h>

int main(void) {
    /* This test also runs with the later libraries of its series. */
    CHECK_AT_MOST(QC_VERSION, qc_version());
    CHECK_EQUAL(qc_version() >> 8, QC_VERSION >> 8);
    CHECK(strcmp(qc_status_string(QC_ERR_FULL), "QC_ERR_FULL") == 0);
    CHECK(strcmp(qc_status_string(99), "unknown status") == 0);
    CHECK(strcmp(qc_last_error(), "") == 0);
    return 0;
}
