// Tells a mistyped name from a word that means something else.
#pragma once

#include <string>

// Whether the word is the name, apart from case and one wrong, missing, extra or swapped letter. A long name may have two such
// slips after its first letter. A word with anything but letters, such as "usage2" or "./usgae", is meant as it is.
bool is_near_miss(std::string word, const std::string& name);
