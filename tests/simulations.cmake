# The two broker simulators, `loads` and `model`, and the simulations of waiting producers. CTest runs each TEST_CASE in a
# process of its own, so that a crash or a runaway fails only that test.
find_package(doctest REQUIRED)
include(${doctest_DIR}/doctest.cmake)
add_library(doctest_main OBJECT harness/doctest_main.cpp)
target_compile_options(doctest_main PRIVATE -O0)

function(add_simulation name)
  add_executable(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE doctest_main)
  # The library has to find the simulated clock.
  set_target_properties(${name} PROPERTIES ENABLE_EXPORTS ON RUNTIME_OUTPUT_DIRECTORY simulations)
endfunction()

file(GLOB sources CONFIGURE_DEPENDS loads/*.cpp)
list(FILTER sources EXCLUDE REGEX "/scaling\\.cpp$")
add_simulation(loads ${sources})
target_precompile_headers(loads PRIVATE <deque> <functional> <iostream> <map> <random> <ranges> <set> <queuecore.hpp>)
doctest_discover_tests(loads TEST_PREFIX loads.)
doctest_discover_tests(loads TEST_PREFIX loads. TEST_SUFFIX +ahead TEST_SPEC "seeded_*" PROPERTIES ENVIRONMENT READ_AHEAD=1)

add_simulation(scaling loads/scaling.cpp)
add_test(NAME loads.scaling COMMAND valgrind --quiet --tool=callgrind --instr-atstart=no --callgrind-out-file=scaling.out $<TARGET_FILE:scaling>)

add_simulation(model model/model_test.cpp)
doctest_discover_tests(model TEST_PREFIX model.)

foreach(name random_waits stall_timeouts)
  add_executable(${name} waits/${name}.cpp)
  set_target_properties(${name} PROPERTIES ENABLE_EXPORTS ON)
  add_test(NAME waits.${name} COMMAND ${name})
  set_tests_properties(waits.${name} PROPERTIES TIMEOUT 1800)
endforeach()

# same_reads/run.sh compares these with a program in Rust.
add_executable(same_reads_c same_reads/restart.c)
add_executable(same_reads_cpp same_reads/restart.cpp)
