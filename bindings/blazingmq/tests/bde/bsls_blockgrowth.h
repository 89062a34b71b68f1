#pragma once
namespace BloombergLP::bsls {
struct BlockGrowth {
  enum Strategy { BSLS_GEOMETRIC };
};
}
