# The C and C++ tests of the shared library: one program per file in c/ and cpp/.
# The tests of the BlazingMQ headers join this project to share its precompiled headers.
cmake_minimum_required(VERSION 4.4)
project(queuecore-tests C CXX)
enable_testing()

set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
add_compile_options(-Wall -Wextra -Wshadow -Werror)
find_package(queuecore REQUIRED)

option(QUICK "Compile as quickly as possible, and run only a sample of the longest tests")
if(QUICK)
  add_compile_options(-O0 -DSAMPLE)
endif()

function(add_test_program source)
  get_filename_component(name ${source} NAME)
  string(REPLACE "." "_" target ${name})
  add_executable(${target} ${source})
  target_link_libraries(${target} PRIVATE queuecore::queuecore Threads::Threads ${CMAKE_DL_LIBS})
  # All C++ programs share the first one's precompiled headers.
  if(name MATCHES "\\.cpp$")
    if(first_program)
      target_precompile_headers(${target} REUSE_FROM ${first_program})
    else()
      target_precompile_headers(${target} PRIVATE <deque> <future> <map> <random> <set> <queuecore/owning.hpp>)
      set(first_program ${target} PARENT_SCOPE)
    endif()
  endif()
  add_test(NAME ${name} COMMAND ${target})
  set_tests_properties(${name} PROPERTIES TIMEOUT 120)
endfunction()

file(GLOB sources CONFIGURE_DEPENDS c/*.c cpp/*.cpp)
foreach(source IN LISTS sources)
  add_test_program(${source})
endforeach()
add_subdirectory(../bindings/blazingmq/tests blazingmq)
