#include "near_miss.hpp"

#include <cctype>
#include <string_view>

namespace {

// Shorter names are two slips away from common words: "usage" from "use".
constexpr std::size_t letters_of_a_long_name = 6;

bool is_within(int slips, std::string_view word, std::string_view name) {
    while (!word.empty() && !name.empty() && word[0] == name[0]) {
        word.remove_prefix(1);
        name.remove_prefix(1);
    }
    if (word.empty() || name.empty()) return static_cast<int>(word.size() + name.size()) <= slips;
    if (slips == 0) return false;
    const auto fits_after = [&](std::size_t of_word, std::size_t of_name) {
        return is_within(slips - 1, word.substr(of_word), name.substr(of_name));
    };
    const bool is_swapped = word.size() > 1 && name.size() > 1 && word[0] == name[1] && word[1] == name[0];
    return fits_after(1, 1) || fits_after(1, 0) || fits_after(0, 1) || (is_swapped && fits_after(2, 2));
}

} // namespace

bool is_near_miss(std::string word, const std::string& name) {
    for (char& letter : word) {
        if (!std::isalpha(static_cast<unsigned char>(letter))) return false;
        letter = static_cast<char>(std::tolower(letter));
    }
    return is_within(name.size() >= letters_of_a_long_name && word[0] == name[0] ? 2 : 1, word, name);
}
