# Part of benches/CMakeLists.txt.
add_executable(bench-broker main.cpp)
# benches/compare.sh links this itself. Compiling it here finds a broken include.
add_library(broker-instructions OBJECT instructions.cpp)
