# For add_subdirectory and FetchContent: builds the library with cargo, and defines what cmake/queuecoreConfig.cmake defines.
cmake_minimum_required(VERSION 4.4)
file(STRINGS Cargo.toml version REGEX "^version = " LIMIT_COUNT 1)
string(REGEX MATCH "[0-9.]+" version "${version}")
project(queuecore VERSION ${version} LANGUAGES NONE)

if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
  message(FATAL_ERROR "queuecore's C and C++ library supports only Linux, not ${CMAKE_SYSTEM_NAME}. "
                      "See \"Platforms\" in its docs/packages.md.")
endif()
if(CMAKE_CROSSCOMPILING AND NOT CMAKE_SYSTEM_PROCESSOR STREQUAL CMAKE_HOST_SYSTEM_PROCESSOR)
  message(FATAL_ERROR "This builds queuecore for ${CMAKE_HOST_SYSTEM_PROCESSOR} only. "
                      "For ${CMAKE_SYSTEM_PROCESSOR}, use find_package with an archive of `make dist`.")
endif()
find_program(QUEUECORE_CARGO cargo PATHS "$ENV{CARGO_HOME}/bin" "$ENV{HOME}/.cargo/bin")
if(NOT QUEUECORE_CARGO)
  message(FATAL_ERROR "queuecore needs Rust, and cargo was not found. Install it from https://rustup.rs.")
endif()

set(built "${PROJECT_BINARY_DIR}/target/release")
# It runs with each build, since cargo knows what is out of date. MAKEFLAGS names a job server that cargo cannot reach.
add_custom_target(queuecore_build ALL
  COMMAND "${CMAKE_COMMAND}" -E env --unset=MAKEFLAGS --unset=MFLAGS --unset=CARGO_BUILD_TARGET
          "${QUEUECORE_CARGO}" build --release --locked --quiet --target-dir "${PROJECT_BINARY_DIR}/target"
  COMMAND bash scripts/hide-symbols.sh "${built}/libqueuecore.a"
  COMMAND bash scripts/link-soname.sh "${built}"
  BYPRODUCTS "${built}/libqueuecore.so" "${built}/libqueuecore.a"
  WORKING_DIRECTORY "${PROJECT_SOURCE_DIR}"
  COMMENT "Building queuecore with cargo"
  VERBATIM)

add_library(queuecore::queuecore SHARED IMPORTED GLOBAL)
set_target_properties(queuecore::queuecore PROPERTIES
  IMPORTED_LOCATION "${built}/libqueuecore.so"
  INTERFACE_COMPILE_DEFINITIONS QUEUECORE_NO_PLT
  IMPORTED_SONAME "libqueuecore.so.${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}")
add_library(queuecore::static STATIC IMPORTED GLOBAL)
set_target_properties(queuecore::static PROPERTIES
  IMPORTED_LOCATION "${built}/libqueuecore.a"
  INTERFACE_LINK_LIBRARIES "pthread;dl;m")
foreach(library queuecore::queuecore queuecore::static)
  target_include_directories(${library} INTERFACE "${PROJECT_SOURCE_DIR}/include")
  add_dependencies(${library} queuecore_build)
endforeach()
set(queuecore_BLAZINGMQ_DIR "${PROJECT_SOURCE_DIR}/bindings/blazingmq" CACHE INTERNAL "The directory with the history header")
set(queuecore_BLAZINGMQ_BACKLOG_DIR "${queuecore_BLAZINGMQ_DIR}/backlog" CACHE INTERNAL "The directory with the backlog header")
