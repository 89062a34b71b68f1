#!/usr/bin/env python3
"""Checks the relative links and the code blocks of the Markdown pages below the current directory.

Every C, C++, Rust or Java block must be a copy of tested code, and names its source in the line above it:
`<!-- PATH -->` for a whole file, or `<!-- PATH#name -->` for the lines between each pair of `// [name]` comments.
"""

import argparse
import os
import re
import sys
import textwrap
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote, urlsplit

BLOCK = re.compile(r"(?ms)^(?:<!-- (?P<source>\S+) -->\n)? *```(?P<language>[\w+]*)[^\n]*\n(?P<code>.*?)^ *```$")
LINK = re.compile(r'(?m)(?:\]\(\s*<?|^\[[^]^]+\]: +<?|\b(?:href|src)=")([^\s)">]+)')
COMPILED_LANGUAGES = {"c", "cpp", "c++", "rust", "java"}


def pages() -> Iterator[Path]:
    for directory, children, files in os.walk("."):
        children[:] = sorted(name for name in set(children) - {".git", "target", "build", "dist"}
                             if not Path(directory, name, "CACHEDIR.TAG").exists())
        yield from (Path(directory, name) for name in sorted(files) if name.endswith(".md"))


def prose(page: Path) -> str:
    return BLOCK.sub("", page.read_text("utf-8"))


def anchors(page: Path) -> Iterator[str]:
    """Yields the anchors that GitHub generates for the headings of a Markdown page."""
    seen: Counter[str] = Counter()
    for heading in re.findall(r"(?m)^#+ +(.*?) *$", prose(page)):
        slug = re.sub(r"\]\(.*?\)|[^\w -]", "", heading.lower()).replace(" ", "-")
        yield f"{slug}-{seen[slug]}" if seen[slug] else slug
        seen[slug] += 1


def broken_links(page: Path) -> Iterator[str]:
    for link in LINK.findall(re.sub(r"`[^`]*`", "", prose(page))):
        url = urlsplit(link)
        if url.scheme:
            continue
        file = page.parent / unquote(url.path or page.name)
        if not file.exists() or not file.resolve().is_relative_to(Path.cwd()):
            yield f"no such file in the repository: {link}"
        elif url.fragment and (file.suffix != ".md" or unquote(url.fragment) not in anchors(file)):
            yield f"no such heading: {link}"


def excerpt(source: str) -> str:
    path, _, name = source.partition("#")
    text = Path(path).read_text("utf-8")
    if not name:
        return text
    parts = re.split(rf"(?m)^ *// \[{re.escape(name)}\]\n", text)
    if len(parts) == 1 or len(parts) % 2 == 0:
        raise ValueError(f"{path} must have the comment `// [{name}]` before and after the snippet")
    return "\n".join(map(textwrap.dedent, parts[1::2]))


def stale_blocks(page: Path, update: bool) -> Iterator[str]:
    for marker in re.findall(r"(?m)^<!-- \S+ -->$", prose(page)):
        yield f"no code block directly follows {marker}"
    text = page.read_text("utf-8")
    for block in reversed(list(BLOCK.finditer(text))):  # go backwards, so that updates keep the remaining offsets valid
        if not block["source"]:
            if block["language"].lower() in COMPILED_LANGUAGES:
                yield f"this code block names no source file: {block['code'][:60]!r}"
            continue
        try:
            code = excerpt(block["source"])
        except (OSError, ValueError) as error:
            yield str(error)
            continue
        if code != block["code"] and update:
            text = text[: block.start("code")] + code + text[block.end("code") :]
            page.write_text(text, "utf-8")
        elif code != block["code"]:
            yield f"the copy of {block['source']} is out of date; run scripts/check_docs.py --update"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="copy the sources into their code blocks")
    update = parser.parse_args().update
    if not Path("Cargo.toml").exists():
        print("Run this script from the root of the repository.")
        return 1
    errors = [f"{page}: {error}" for page in pages() for error in [*stale_blocks(page, update), *broken_links(page)]]
    for error in errors:
        print(error)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
