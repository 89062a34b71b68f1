cmake_minimum_required(VERSION 3.16)
project(owning-hosts CXX)

set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Werror)
find_package(queuecore REQUIRED)

add_executable(owning-hosts hosts.cpp)
target_link_libraries(owning-hosts PRIVATE queuecore::queuecore)

add_executable(owning-threads threads.cpp)
target_link_libraries(owning-threads PRIVATE queuecore::queuecore Threads::Threads)

add_executable(read-pool read_pool.cpp)
target_link_libraries(read-pool PRIVATE queuecore::queuecore Threads::Threads)
