/* Tests status codes, versions and the last error. */
#include "../harness/check.h"
#include <queuecore.h>
#include <string.h>

int main(void) {
    CHECK_EQUAL(qc_version(), QC_VERSION);
    CHECK(strcmp(qc_status_string(QC_ERR_FULL), "QC_ERR_FULL") == 0);
    CHECK(strcmp(qc_status_string(99), "unknown status") == 0);
    CHECK(strcmp(qc_last_error(), "") == 0);
    return 0;
}
