#include "split_values.hpp"

#include <cctype>

JoinedWords join_units(const std::vector<std::string>& words, const NumberReaders& readers) {
    JoinedWords joined;
    for (std::size_t next = 0; next < words.size();) {
        const std::string& word = words[next++];
        joined.words.push_back(word);
        const std::size_t equals = word.find('=');
        const auto reader = readers.find(word.substr(0, equals));
        if (reader == readers.end() || next == words.size()) continue;

        const auto& [option, read] = *reader;
        const bool is_attached = equals != std::string::npos;
        const std::string value = is_attached ? word.substr(equals + 1) : words[next++];
        if (!is_attached) joined.words.push_back(value);
        if (next == words.size()) break;

        const std::string& following = words[next];
        const std::string unit = " " + following;
        if (std::isalpha(static_cast<unsigned char>(following[0])) && !value.empty() && read(value + unit)) {
            joined.words.back() += unit;
            ++next;
        } else {
            joined.after_values[following].assign(option).append(" ").append(value);
        }
    }
    return joined;
}
