# Part of benches/CMakeLists.txt.
add_executable(bench-blazingmq main.cpp)
target_include_directories(bench-blazingmq PRIVATE .. ../tests/bde)
