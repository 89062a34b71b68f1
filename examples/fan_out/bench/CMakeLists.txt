# Part of benches/CMakeLists.txt.
add_executable(bench-fan-out main.cpp)
add_executable(bench-fan-out-cpu cpu.cpp)
