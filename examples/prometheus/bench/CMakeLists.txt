# Part of benches/CMakeLists.txt.
add_executable(bench-stall-watch main.cpp)
