// The shell splits "--duration 2 min" into three words, of which the last would become the folder.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

// For each option that takes a number, the function of numbers.hpp that reads it.
using NumberReaders = std::map<std::string, std::optional<double> (*)(const std::string&)>;

struct JoinedWords {
    std::vector<std::string> words;
    // Each other word that follows a number, with the option and the value before it.
    std::map<std::string, std::string> after_values;
};

// Joins each number with the next word, if that is a unit of its option.
JoinedWords join_units(const std::vector<std::string>& words, const NumberReaders& readers);
