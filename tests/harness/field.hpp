// A number with its name, which prints as name=number.
#ifndef QUEUECORE_TESTS_HARNESS_FIELD_HPP
#define QUEUECORE_TESTS_HARNESS_FIELD_HPP

#include <cstdint>
#include <ostream>

struct Field {
    template <typename Number>
    Field(const char* field_name, Number number) : name(field_name), value(static_cast<std::uint64_t>(number)) {}

    const char* name;
    std::uint64_t value;
};

inline std::ostream& operator<<(std::ostream& out, const Field& field) { return out << field.name << '=' << field.value; }

#endif
