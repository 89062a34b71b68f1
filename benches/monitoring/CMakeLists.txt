cmake_minimum_required(VERSION 3.16)
project(bench-stall-watch CXX)

set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Werror)
find_package(queuecore REQUIRED)

add_executable(bench-stall-watch main.cpp)
target_link_libraries(bench-stall-watch PRIVATE queuecore::queuecore)
