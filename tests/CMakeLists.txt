# The C and C++ tests of the shared library: one program per file in c/ and cpp/, and the simulations.
# The tests of the BlazingMQ headers join this project to share its precompiled headers.
cmake_minimum_required(VERSION 4.4)
project(queuecore-tests C CXX)
enable_testing()

set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
add_compile_options(-Wall -Wextra -Wshadow -Werror)
find_package(queuecore REQUIRED)

# LD_LIBRARY_PATH must be able to choose another library. If that lacks a function, only the tests that call it fail.
add_link_options(-Wl,--enable-new-dtags,-z,lazy)
link_libraries(queuecore::queuecore Threads::Threads ${CMAKE_DL_LIBS})

option(QUICK "Compile as quickly as possible, and run only a sample of the longest tests")
if(QUICK)
  add_compile_options(-O0 -DSAMPLE)
else()
  add_compile_options(-O1) # more takes longer to compile than it saves
endif()

function(add_test_program source)
  get_filename_component(name ${source} NAME)
  string(REPLACE "." "_" target ${name})
  add_executable(${target} ${source})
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

option(SIMULATIONS "Also build the simulated brokers, which are slow to compile")
if(SIMULATIONS)
  include(simulations.cmake)
endif()
