cmake_minimum_required(VERSION 3.16)
project(bench-cursor CXX)

set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Wextra -Werror)
find_package(queuecore REQUIRED)
find_package(SQLite3 REQUIRED)

set(demo ../../cpp-example)
add_executable(bench-cursor full_broker.cpp main.cpp scaling.cpp slow_store.cpp stores.cpp ${demo}/cursor/database.cpp ${demo}/progress.cpp)
target_link_libraries(bench-cursor PRIVATE queuecore::queuecore SQLite::SQLite3 Threads::Threads)
