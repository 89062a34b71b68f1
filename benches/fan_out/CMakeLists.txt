cmake_minimum_required(VERSION 3.16)
project(bench-fan-out CXX)

set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Werror)
find_package(queuecore REQUIRED)
find_package(SQLite3 REQUIRED)

add_executable(bench-fan-out main.cpp)
target_link_libraries(bench-fan-out PRIVATE queuecore::queuecore SQLite::SQLite3)
