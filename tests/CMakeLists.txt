# The C and C++ tests of the shared library: one program per file in c/, cpp/ and blazingmq/.
cmake_minimum_required(VERSION 3.16)
project(queuecore-tests C CXX)
enable_testing()

set(CMAKE_C_STANDARD 99)
set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Wshadow -Werror)
find_package(queuecore REQUIRED)

file(GLOB c_tests CONFIGURE_DEPENDS c/*.c)
file(GLOB cpp_tests CONFIGURE_DEPENDS cpp/*.cpp blazingmq/*.cpp)
foreach(source IN LISTS c_tests cpp_tests)
  get_filename_component(name ${source} NAME)
  string(REPLACE "." "_" target ${name})
  add_executable(${target} ${source})
  target_link_libraries(${target} PRIVATE queuecore::queuecore Threads::Threads)
  # bde/ imitates the few headers of BDE that BlazingMQ's map needs.
  target_include_directories(${target} PRIVATE blazingmq/bde ../bindings/blazingmq)
  add_test(NAME ${name} COMMAND ${target})
  set_tests_properties(${name} PROPERTIES TIMEOUT 120)
endforeach()
add_subdirectory(blazingmq/backlog)
