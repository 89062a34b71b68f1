# The backlog header is tested without the library. ../bde and ../bmq imitate what it needs of BDE and BlazingMQ.
set(directories "${queuecore_BLAZINGMQ_BACKLOG_DIR}" "${CMAKE_CURRENT_SOURCE_DIR}/../bmq" "${CMAKE_CURRENT_SOURCE_DIR}/../bde")
include_directories(${directories})
add_executable(backlog_test backlog_test.cpp)
add_test(NAME backlog_test.cpp COMMAND backlog_test)
set_tests_properties(backlog_test.cpp PROPERTIES TIMEOUT 120)

# Each of the remaining tests runs the compiler.
if(QUICK)
  return()
endif()
add_library(backlog_compiles_without_macros OBJECT compile_errors.cpp)
list(TRANSFORM directories PREPEND -I OUTPUT_VARIABLE include_flags)
function(expect_compile_error macro message)
  add_test(NAME backlog_refuses_${macro} COMMAND "${CMAKE_CXX_COMPILER}" -std=c++17 -fsyntax-only ${include_flags}
           -D${macro} "${CMAKE_CURRENT_SOURCE_DIR}/compile_errors.cpp")
  set_tests_properties(backlog_refuses_${macro} PROPERTIES TIMEOUT 120 ENVIRONMENT LC_ALL=C PASS_REGULAR_EXPRESSION "error[^\n]*${message}")
endfunction()
expect_compile_error(ASSIGN "deleted")
expect_compile_error(ERASE_RANGE "no matching[^\n]*erase")
expect_compile_error(BUCKET_ITERATOR "no matching[^\n]*begin")
expect_compile_error(OTHER_LINK "its links or iterators have other fields")
expect_compile_error(OTHER_RECORD_HASH "its map of records has another type")
expect_compile_error(OTHER_GUID_HASH "its map of messages has another type")
