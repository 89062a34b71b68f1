#pragma once
#include <type_traits>
namespace bsl {
using std::is_trivially_copyable;
}
