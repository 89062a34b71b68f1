# Part of benches/CMakeLists.txt.
add_executable(bench-broker main.cpp)
# benches/compare.sh links these itself. Compiling them here finds a broken include.
add_library(broker-compared OBJECT instructions.cpp message_rate.cpp)
