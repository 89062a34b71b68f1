#pragma once
#include <utility>
namespace bsl {
using std::pair;
}
