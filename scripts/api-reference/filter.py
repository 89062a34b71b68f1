#!/usr/bin/env python3
"""filter.py HEADER: Doxygen's input filter. Prints a public header without its internals, and with Doxygen comments.

The headers use plain `//` comments, which Doxygen ignores, and plain text, parts of which it would interpret as markup.
The filter relies on the headers' consistent indentation instead of parsing C++. tests/docs/check_api_reference.py
verifies the result.
"""

import re
import sys
from pathlib import Path

INTERNALS = [
    # Remove the definition of the internal macro QUEUECORE_HOT, and its uses.
    r"^(//.*\n)+#if .*\n(.+\n)*#define QUEUECORE_HOT\n#endif\n",
    r"^(#undef )?QUEUECORE_HOT\s",
    r"^namespace (\w*detail) \{\n(?s:.*?)^\} // namespace \1\n",
    r"^( *)  private:\n(?s:.*?)(?=^\1\};|^\1  public:)",
    # Programs never spell the name of an inline namespace, so its contents move to the enclosing one.
    r"^(//.*\n)*inline namespace .* \{\n",
    r"^\} // namespace QUEUECORE_RELEASE\n",
    r"^(//.*\n)+#ifdef __cplusplus\n#define QUEUECORE_RELEASE .*\n#endif\n",
    # Remove out-of-class definitions, because the declaration inside the class has the comment.
    r"^(class \w+::\w+ |inline \S+ \w+::\w+\()(?s:.*?)^\};?\n",
    # Remove the using-declarations of inherited types, which Doxygen lists anyway.
    r"^ +using typename Base::\w+;\n",
]


def escape(line: str) -> str:
    """Escapes text that Doxygen would interpret, such as <T>, 70 % and *count, but not Markdown lists or code."""
    if line.startswith("     "):
        return line
    parts = line.split("`")
    for index in range(0, len(parts), 2):
        text = re.sub(r"[\\<>&%#@]|(?<=>)::", r"\\\g<0>", parts[index])
        parts[index] = re.sub(r"(?<![\w*])\*\w+", r"`\g<0>`", text)
    return "`".join(parts)


def convert_banner(banner: re.Match[str]) -> str:
    """Converts the block comment at the top of queuecore.h, including its two space-aligned tables, to Markdown."""
    text = re.sub(r"(?m)^ \* ?", "", banner[1])
    text = re.sub(r"(?m)^  (qc_\w+) +", r"::\1 ", text)
    text = re.sub(r"(?m)^(?=[A-Z][a-z ]{8} [A-Z])(\w+) +", r"\n**\1.** ", text)
    return "".join(f"// {line.strip()}\n" for line in text.splitlines()) + "\n"


def declared_name(declaration: str) -> str:
    name = re.search(r"(\w+)[(;]", declaration)
    return name[1] if name else ""


def fill_in_comments(source: str) -> str:
    """Documents uncommented members, with the comment of the previous overload or a link to the C function."""
    previous_name, previous_comment, previous_end = "", "", 0

    def fill_in(member: re.Match[str]) -> str:
        nonlocal previous_name, previous_comment, previous_end
        comment, declaration = member.groups()
        name = declared_name(declaration)
        if not comment:
            is_overload = name == previous_name and name.islower()
            if member.start() == previous_end and is_overload:
                comment = previous_comment
            elif len(wrapped := re.findall(r"\bqc_\w+(?=\()", declaration)) == 1:
                comment = f"    // Wraps {wrapped[0]}().\n"
            elif name == "struct_size":
                comment = "    // In C, set it to the size of this struct. The C++ classes set it for you.\n"
        previous_name, previous_comment, previous_end = name, comment, member.end()
        return comment + declaration

    return re.sub(r"(?m)^((?: {4}//.*\n)*)((?: {4}template .*\n)? {4}[\w\[~].*\n(?: {5}.*\n| {4}\}.*\n)*)", fill_in, source)


def convert_comments(source: str) -> str:
    """Converts comments to Doxygen's syntax, and `// ----` headings to groups (pages in C, class sections in C++)."""
    output = ["/// @file"]
    end_of_group = ""  # the source line that closes the current Doxygen group, unless a heading comes first
    for line in source.splitlines():
        heading = re.fullmatch(r"( *)// ----+ (.+)", line)
        if end_of_group and (heading or line == end_of_group):
            output.append("/// @}\n")
            end_of_group = ""
        if heading and heading[1]:
            line, end_of_group = f"/// @name {heading[2]}\n/// @{{", "};"
        elif heading:
            line, end_of_group = f"/// @addtogroup c_{heading[2]}\n/// @{{", "#ifdef __cplusplus"
        elif comment := re.fullmatch(r"( *)///?(.*)", line):
            line = f"{comment[1]}///{escape(comment[2])}"
        elif comment := re.fullmatch(r"(.*[;,] +)//(?:/<)?( .*)", line):
            line = f"{comment[1]}///<{escape(comment[2])}"
        output.append(line)
    return "\n".join(output)


def convert(source: str) -> str:
    for pattern in INTERNALS:
        source = re.sub(pattern, "", source, flags=re.MULTILINE)
    if base := re.search(r"using Base = (\w+)", source):
        source = re.sub(r"using Base::(\w+);", rf"// An overload of {base[1]}::\1().", source)
    # Turn forward declarations into empty definitions, because Doxygen would otherwise discard their comments.
    source = re.sub(r"(?m)^( +class \w+);", r"\1 {};", source)
    source = re.sub(r"(?s)\A/\*\n(.*?) \*/\n", convert_banner, source)
    return convert_comments(fill_in_comments(source))


if __name__ == "__main__":
    print(convert(Path(sys.argv[1]).read_text(encoding="utf-8")))
