cmake_minimum_required(VERSION 3.16)
project(bench-broker CXX)

set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Werror)
find_package(queuecore REQUIRED)
find_package(SQLite3 REQUIRED)

add_executable(bench-broker main.cpp)
target_link_libraries(bench-broker PRIVATE queuecore::queuecore SQLite::SQLite3 Threads::Threads)
