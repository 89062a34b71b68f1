# Tells find_package(queuecore VERSION) whether this copy fits. It does if it has the same soname, and is not older.

set(_queuecore_root "${CMAKE_CURRENT_LIST_DIR}")
while(NOT EXISTS "${_queuecore_root}/include/queuecore.h" AND NOT _queuecore_root STREQUAL "/")
  get_filename_component(_queuecore_root "${_queuecore_root}" DIRECTORY)
endwhile()
file(STRINGS "${_queuecore_root}/include/queuecore.h" _queuecore_line REGEX "^#define QC_VERSION ")
string(REGEX REPLACE ".*\\(([0-9]+) << 16 \\| ([0-9]+) << 8 \\| ([0-9]+)\\).*" "\\1.\\2.\\3"
       PACKAGE_VERSION "${_queuecore_line}")

string(REGEX MATCH "^0\\.[0-9]+|^[1-9][0-9]*" _queuecore_series "${PACKAGE_VERSION}")
string(REGEX MATCH "^0\\.[0-9]+|^[1-9][0-9]*" _queuecore_wanted "${PACKAGE_FIND_VERSION}")
if(PACKAGE_VERSION VERSION_LESS PACKAGE_FIND_VERSION OR NOT _queuecore_series STREQUAL _queuecore_wanted)
  set(PACKAGE_VERSION_COMPATIBLE FALSE)
else()
  set(PACKAGE_VERSION_COMPATIBLE TRUE)
endif()
if(PACKAGE_FIND_VERSION VERSION_EQUAL PACKAGE_VERSION)
  set(PACKAGE_VERSION_EXACT TRUE)
endif()
