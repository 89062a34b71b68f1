#!/usr/bin/env python3
"""check_api_reference.py DIRECTORY: checks a generated API reference, such as target/docs, against the sources."""

import html
import os
import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

REPOSITORY = Path(__file__).resolve().parents[2]
Problems = Iterator[str]


@cache
def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


@cache
def anchors(page: Path) -> set[str]:
    return {unquote(html.unescape(name)) for name in re.findall(r'\b(?:id|name)="?([^"> ]+)', read(page))}


def visible_text(markup: str) -> str:
    """Returns the text of an HTML fragment without whitespace, so that line breaks do not affect a comparison."""
    return re.sub(r"\s", "", html.unescape(re.sub(r"<[^>]*>", "", markup)))


def public_comments(header: Path) -> Iterator[tuple[str, str]]:
    """Yields the name and comment of each public declaration. Shares no code with filter.py, which it verifies."""
    comment = ""
    skip_until: tuple[str, ...] = ()
    for line in read(header).splitlines():
        code, _, remark = (part.strip() for part in line.partition("//"))
        indent = " " * (len(line) - len(line.lstrip()))
        if skip_until:
            skip_until = () if line.startswith(skip_until) else skip_until
            continue
        if not code.startswith("}"):
            comment += re.sub(r"^/?<? ?(- |\d\. )?|[\s`]", "", remark)
        if line and (not code or code.startswith(("template", "using Base::")) or code == "QUEUECORE_HOT"):
            continue
        name = re.search(r"(?:class|struct|enum|using|#define) (?:class |\[\[\w+\]\] )?(\w+)", code)
        name = name or re.search(r"(operator[^(]+|~?\w+)(?:\)?\(|;| =)", re.sub(r"\[\[.*?\]\]", "", code))
        if comment and name and not code.startswith("#if"):
            yield name[1].replace(" ", ""), comment
        comment = ""
        if code == "private:":
            skip_until = (indent[2:] + "};",)
        elif re.match(r"namespace .*detail", code):
            skip_until = ("} // namespace",)
        elif code.endswith("{") and not re.match(r"(typedef|class|struct|namespace|inline namespace|extern) (?!\w+::[A-Z])", code):
            # Skip a function body, or a nested class that is defined outside its parent. After a wrapped signature, the
            # closing brace is indented less than the current line.
            skip_until = (indent + "}", indent[:4] + "}")


def doxygen_entries(site: Path) -> Iterator[tuple[str, str]]:
    """Yields the name and the description of each class, member and enumerator in Doxygen's HTML pages."""
    patterns = [
        r'<div class="title">(?:[^<]*::)?(\w+).*?Detailed Description</h2>.*?<p\b[^>]*>(.*?)(?:<h2|\Z)',
        r'<h2 class="memtitle">.*?</span>([^<(]+).*?<div class="memdoc">(.*?)(?=<h2|\Z)',
        r'<td class="fieldname">(.*?)</td>(.*?)</tr>',
    ]
    for page in site.glob("cpp/*.html"):
        for pattern in patterns:
            for name, description in re.findall(pattern, read(page), re.DOTALL):
                yield visible_text(name), visible_text(description)


def header_comments_appear_intact_at_their_declarations(site: Path) -> Problems:
    entries = list(doxygen_entries(site))
    headers = [header for header in REPOSITORY.glob("include/**/*.h*") if "This header is internal" not in read(header)]
    comments = [(header, *found) for header in headers for found in public_comments(header)]
    if len(comments) < 300:
        yield f"only {len(comments)} comments were found in the headers"
    for header, name, comment in comments:
        if not any(name == entry and text.startswith(comment) for entry, text in entries):
            yield f"{header.name}: the comment of {name} is missing or altered"


def the_usage_page_links_to_all_methods_of_its_pointer(site: Path) -> Problems:
    inherent = read(site / "rust/queuecore/struct.Shared.html").split('id="trait-implementations"')[0]
    usage = read(site / "rust/queuecore/usage/struct.Usage.html")
    methods = set(re.findall(r'id="method\.(\w+)"', inherent)) - {"new"}
    if "acquire_owned" not in methods:
        yield "the methods of the async feature are missing"
    for method in sorted(methods):
        if f'struct.Shared.html#method.{method}"' not in usage:
            yield f"add {method} to the table in src/usage/tracker_fields.rs"


def links_work_without_a_web_server(site: Path) -> Problems:
    for page in site.rglob("*.html"):
        for link in set(re.findall(r'<(?:a|link|img) [^>]*?(?:href|src)="([^"$]+)"', read(page))):
            url = urlsplit(html.unescape(link))
            if url.scheme in ("http", "https", "javascript"):
                continue
            target = Path(os.path.normpath(page.parent / unquote(url.path))) if url.path else page
            # Ignore line ranges, which rustdoc resolves in JavaScript, and index anchors, which Doxygen may omit.
            anchor = re.sub(r"^(\d+-\d+|index_.*)$", "", unquote(url.fragment))
            if not target.is_relative_to(site) or not target.is_file() or (anchor and anchor not in anchors(target)):
                yield f"{page.relative_to(site)}: broken link to {link}"


def internals_are_hidden(site: Path) -> Problems:
    for page in site.glob("cpp/*.html"):
        if found := re.search(r"detail::|::detail|pool_detail|QUEUECORE_RELEASE|QUEUECORE_\w*H|Private ", read(page)):
            yield f"{page.name} mentions {found[0]}"
    for path in ("rust/queuecore/ffi", "java/org/queuecore/Native.html", "java/org/queuecore/activemq/internal"):
        if (site / path).exists():
            yield f"{path} is internal"


def nothing_refers_to_the_build_machine(site: Path) -> Problems:
    directories = [f"{directory}/" for directory in (REPOSITORY, site, Path.home()) if directory.name]
    for path in site.rglob("*"):
        if path.is_symlink():
            yield f"{path.relative_to(site)} is a symbolic link"
        elif path.is_file():
            for directory in directories:
                # Match only absolute paths, so that a repository in /src is not confused with the link ../src/.
                if directory in read(path) and re.search(r"(?<![\w.}])" + re.escape(directory), read(path)):
                    yield f"{path.relative_to(site)} contains {directory}"


def main(site: Path) -> int:
    if not (site / "index.html").is_file():
        sys.exit(f"There is no API reference in {site}. Run 'make docs' first.")
    status = 0
    for check in (
        header_comments_appear_intact_at_their_declarations,
        the_usage_page_links_to_all_methods_of_its_pointer,
        links_work_without_a_web_server,
        internals_are_hidden,
        nothing_refers_to_the_build_machine,
    ):
        problems = list(check(site))
        print(f"{'FAILED:' if problems else 'ok '} API reference: {check.__name__.replace('_', ' ')}", *problems, sep="\n    ")
        status |= bool(problems)
    return status


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()) if len(sys.argv) == 2 else __doc__)
