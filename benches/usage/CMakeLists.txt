cmake_minimum_required(VERSION 3.16)
project(bench-usage CXX)

set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Werror)
find_package(queuecore REQUIRED)
link_libraries(queuecore::queuecore Threads::Threads)

add_executable(many-cpus ../../tests/cpp/many_cpus_test.cpp)
add_executable(two-threads two_threads.cpp)
add_executable(waiters waiters.cpp)
add_library(atomic-library SHARED atomic_library.cpp)
add_executable(per-message per_message.cpp)
target_link_libraries(per-message PRIVATE atomic-library)
