#pragma once
namespace BloombergLP::bslh {
template <class ALGORITHM>
struct Hash : ALGORITHM {};
}
