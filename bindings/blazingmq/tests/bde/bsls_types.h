#pragma once
namespace BloombergLP::bsls {
struct Types {
  typedef long long Int64;
};
}
