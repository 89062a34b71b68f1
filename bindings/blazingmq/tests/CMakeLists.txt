# Part of tests/CMakeLists.txt, which `make test` builds. bde/ imitates the few headers of BDE that BlazingMQ's map needs.
add_subdirectory(backlog)
include_directories(bde "${queuecore_BLAZINGMQ_DIR}")
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
foreach(source IN LISTS sources)
  add_test_program(${source})
endforeach()
