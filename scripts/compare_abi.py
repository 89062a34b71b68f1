#!/usr/bin/env python3
"""compare_abi.py RELEASED CURRENT: fails if the C interface in CURRENT breaks the one in RELEASED.

Both files have the format of tests/abi.txt. Every released declaration must still be present and unchanged, except that a struct
that starts with `struct_size` may gain fields at its end. New declarations are allowed, and their order does not matter.
"""
import re
import sys
from pathlib import Path

# A declaration ends at the first semicolon outside braces. The header has no nested braces.
DECLARATION = re.compile(r"(?:[^;{}]|\{[^{}]*\})+;")
CONSTANT = re.compile(r"^#define .*", re.MULTILINE)
GROWABLE_STRUCT = re.compile(r"(typedef struct \w+ \{ size_t struct_size;.*)(\} \w+;)")


def read_declarations(path: str) -> list[str]:
    text = Path(path).read_text()
    code = " ".join(CONSTANT.sub("", text).split()).removeprefix('extern "C" {')
    return [declaration.strip() for declaration in DECLARATION.findall(code)] + CONSTANT.findall(text)


def name_of(declaration: str) -> str:
    """A typedef of a struct or enum ends with its name. The name of a function or a function pointer comes before its parameters."""
    match = re.match(r"#define (\w+)", declaration) or re.search(r"(\w+);$", declaration) or re.search(r"(\w+)\)?\((?!\*)", declaration)
    return match[1] if match else declaration


def is_compatible(released: str, current: str) -> bool:
    if growable := GROWABLE_STRUCT.fullmatch(released):
        return current.startswith(growable[1]) and current.endswith(growable[2])
    return current == released


def find_breaks(released: list[str], current: list[str]) -> list[str]:
    current_by_name = {name_of(declaration): declaration for declaration in current}
    breaks = []
    for old in released:
        name = name_of(old)
        if name not in current_by_name:
            breaks.append(f"{name} was removed:\n  released: {old}")
        elif not is_compatible(old, current_by_name[name]):
            breaks.append(f"{name} was changed:\n  released: {old}\n  current:  {current_by_name[name]}")
    return breaks


def main(released_path: str, current_path: str) -> str | None:
    released = read_declarations(released_path)
    if not released:
        return f"{released_path} contains no declarations."
    if breaks := find_breaks(released, read_declarations(current_path)):
        rule = "Under one soname, declarations must not change. Only a struct that starts with struct_size may gain fields, at its end."
        return "\n".join([*breaks, rule])
    return None


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
