# Tells find_package(queuecore VERSION) whether this copy fits. It does if it has the same soname, and is not older.
# A range such as 1.2...<3 names every version that the project accepts, so it may span several sonames.

include("${CMAKE_CURRENT_LIST_DIR}/queuecoreRoot.cmake")
if(NOT _queuecore_root)
  # CMake then continues its search, and shows this text if it finds no other copy.
  set(PACKAGE_VERSION "unknown, because include/queuecore.h is missing")
  set(PACKAGE_VERSION_UNSUITABLE TRUE)
  return()
endif()
file(STRINGS "${_queuecore_root}/include/queuecore.h" _queuecore_line REGEX "^#define QC_VERSION ")
string(REGEX REPLACE ".*\\(([0-9]+) << 16 \\| ([0-9]+) << 8 \\| ([0-9]+)\\).*" "\\1.\\2.\\3"
       PACKAGE_VERSION "${_queuecore_line}")

if(PACKAGE_FIND_VERSION_RANGE)
  if(PACKAGE_VERSION VERSION_LESS PACKAGE_FIND_VERSION_MIN OR PACKAGE_VERSION VERSION_GREATER PACKAGE_FIND_VERSION_MAX OR
     (PACKAGE_VERSION VERSION_EQUAL PACKAGE_FIND_VERSION_MAX AND PACKAGE_FIND_VERSION_RANGE_MAX STREQUAL "EXCLUDE"))
    set(PACKAGE_VERSION_COMPATIBLE FALSE)
  else()
    set(PACKAGE_VERSION_COMPATIBLE TRUE)
  endif()
  return()
endif()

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
