# Correct brokers that are built with ThreadSanitizer, while the library is not. They must cause no report.
cmake_minimum_required(VERSION 4.4)
project(queuecore-tsan-hosts C CXX)
enable_testing()

set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
add_compile_options(-O1 -g -UNDEBUG -Wall -Wextra -Werror -fsanitize=thread)
add_link_options(-fsanitize=thread)
find_package(queuecore REQUIRED)
find_package(SQLite3 REQUIRED)

# The linker ignores this archive for the programs that have their own main function.
add_library(doctest_main STATIC ../harness/doctest_main.cpp)
target_compile_options(doctest_main PRIVATE -O0)
link_libraries(doctest_main)

# The examples' multithreaded tests run here too. Optimizing them would take longer than it saves.
foreach(example threads broker integration)
  list(APPEND example_tests ../../examples/${example}/tests/${example}_test.cpp)
endforeach()
set_source_files_properties(${example_tests} PROPERTIES COMPILE_OPTIONS -O0)

file(GLOB sources CONFIGURE_DEPENDS *.cpp ../c/read_pool*.c)
foreach(source IN LISTS sources example_tests)
  get_filename_component(name ${source} NAME_WE)
  add_library(${name} OBJECT ${source})
  target_link_libraries(${name} PRIVATE queuecore::queuecore Threads::Threads SQLite3::SQLite3)
  set(libraries queuecore)
  set(timeout 600) # the examples' programs have dozens of tests, each with a timeout of its own
  if(NOT source IN_LIST example_tests)
    set(timeout 120)
    list(APPEND libraries static)
  endif()
  foreach(library IN LISTS libraries)
    add_executable(${name}-${library} $<TARGET_OBJECTS:${name}>)
    target_link_libraries(${name}-${library} PRIVATE queuecore::${library} Threads::Threads SQLite3::SQLite3)
    add_test(NAME ${name}-${library} COMMAND ${name}-${library})
    set_tests_properties(${name}-${library} PROPERTIES TIMEOUT ${timeout})
  endforeach()
endforeach()
