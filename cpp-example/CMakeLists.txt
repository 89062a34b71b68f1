# The demo: cmake -S cpp-example -B build -Dqueuecore_DIR=<checkout>/cmake
cmake_minimum_required(VERSION 4.4)
project(queuecore-demo CXX)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)

find_package(queuecore REQUIRED)
find_package(SQLite3 REQUIRED)
find_package(CLI11 REQUIRED)
find_package(nlohmann_json REQUIRED)

set(measured history/incident.cpp usage/incident.cpp usage/at_limit.cpp cursor/incident.cpp cursor/many_queues.cpp
    cursor/database.cpp)
set(others options.cpp main.cpp progress.cpp
    output/file.cpp output/json.cpp output/chart.cpp output/page.cpp output/terminal.cpp output/text.cpp
    conclusions.cpp summary.cpp usage/disturbance.cpp usage/rounds.cpp)
# Optimising the two large libraries would take longer than the demo runs.
set_source_files_properties(${others} PROPERTIES COMPILE_OPTIONS -O0)

add_executable(queuecore-demo ${others} ${measured})
target_compile_options(queuecore-demo PRIVATE -Wall -Wextra)
target_link_libraries(queuecore-demo PRIVATE queuecore::queuecore SQLite3::SQLite3 CLI11::CLI11 nlohmann_json::nlohmann_json)
