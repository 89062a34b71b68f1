# Sets _queuecore_root to the nearest directory above this file that has include/queuecore.h, or to nothing if there is none.
# Also sets _queuecore_here to the path of this file's directory from which the search succeeded.
#
# CMake may have come through a link that bypasses the prefix, such as /lib for /usr/lib, so the real path is searched too. It
# comes second, because a prefix's lib directory may be a link to a place without the headers.
get_filename_component(_queuecore_real "${CMAKE_CURRENT_LIST_DIR}" REALPATH)
foreach(_queuecore_start "${CMAKE_CURRENT_LIST_DIR}" "${_queuecore_real}")
  set(_queuecore_here "${_queuecore_start}")
  set(_queuecore_root "${_queuecore_start}")
  set(_queuecore_child "")
  while(NOT _queuecore_root STREQUAL _queuecore_child)
    if(EXISTS "${_queuecore_root}/include/queuecore.h")
      return()
    endif()
    set(_queuecore_child "${_queuecore_root}")
    get_filename_component(_queuecore_root "${_queuecore_root}" DIRECTORY)
  endwhile()
endforeach()
set(_queuecore_root "")
