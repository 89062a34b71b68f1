# find_package(queuecore) defines two targets:
#   queuecore::queuecore   the shared library
#   queuecore::static      the static library
# and two directories with headers for BlazingMQ:
#   queuecore_BLAZINGMQ_DIR           the history header
#   queuecore_BLAZINGMQ_BACKLOG_DIR   the backlog header
# It works in an installed tree, and in a checkout after `make build` with -Dqueuecore_DIR=<checkout>/cmake.

if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
  set(queuecore_FOUND FALSE)
  set(queuecore_NOT_FOUND_MESSAGE "queuecore's C and C++ library supports only Linux, not ${CMAKE_SYSTEM_NAME}.")
  return()
endif()

include(CMakeFindDependencyMacro)
find_dependency(Threads)

include("${CMAKE_CURRENT_LIST_DIR}/queuecoreRoot.cmake")
if(NOT _queuecore_root)
  set(queuecore_FOUND FALSE)
  set(queuecore_NOT_FOUND_MESSAGE "there is no include/queuecore.h above ${CMAKE_CURRENT_LIST_DIR}")
  return()
endif()

# This file is in <root>/cmake in a checkout, and in <root>/<libdir>/cmake/queuecore once it is installed.
get_filename_component(_queuecore_parent "${_queuecore_here}" DIRECTORY)
if(_queuecore_parent STREQUAL _queuecore_root)
  if(NOT QUEUECORE_TARGET_DIR)
    set(QUEUECORE_TARGET_DIR "${_queuecore_root}/target")
  endif()
  set(_queuecore_lib "${QUEUECORE_TARGET_DIR}/release")
  set(queuecore_BLAZINGMQ_DIR "${_queuecore_root}/bindings/blazingmq")
else()
  set(queuecore_BLAZINGMQ_DIR "${_queuecore_root}/include/queuecore/blazingmq")
  get_filename_component(_queuecore_lib "${_queuecore_here}/../.." ABSOLUTE)
endif()
set(queuecore_BLAZINGMQ_BACKLOG_DIR "${queuecore_BLAZINGMQ_DIR}/backlog")
if(NOT EXISTS "${_queuecore_lib}/libqueuecore.so")
  set(queuecore_FOUND FALSE)
  set(queuecore_NOT_FOUND_MESSAGE "${_queuecore_lib}/libqueuecore.so is missing; in a checkout, run `make build` first")
  return()
endif()

if(NOT TARGET queuecore::queuecore)
  # install(IMPORTED_RUNTIME_ARTIFACTS) copies these two names without following links, so the first must be the real file.
  get_filename_component(_queuecore_shared "${_queuecore_lib}/libqueuecore.so" REALPATH)
  string(REGEX MATCH "^(0\\.)?[0-9]+" _queuecore_series "${queuecore_VERSION}")
  add_library(queuecore::queuecore SHARED IMPORTED)
  set_target_properties(queuecore::queuecore PROPERTIES
    IMPORTED_LOCATION "${_queuecore_shared}"
    IMPORTED_SONAME "libqueuecore.so.${_queuecore_series}"
    INTERFACE_COMPILE_DEFINITIONS QUEUECORE_NO_PLT
    INTERFACE_INCLUDE_DIRECTORIES "${_queuecore_root}/include")
  add_library(queuecore::static STATIC IMPORTED)
  set_target_properties(queuecore::static PROPERTIES
    IMPORTED_LOCATION "${_queuecore_lib}/libqueuecore.a"
    INTERFACE_INCLUDE_DIRECTORIES "${_queuecore_root}/include"
    INTERFACE_LINK_LIBRARIES "Threads::Threads;${CMAKE_DL_LIBS};m")
endif()
