#!/usr/bin/env python3
"""follow_tutorial.py LANGUAGE: tests the section for LANGUAGE in docs/getting-started.md, in an empty directory.

The script runs each `sh` code block, and saves every other block to the file named just before it ("... as `FILE`:").
The output must end with the `// prints:` lines of the program that the section shows, or copies from the repository.
"""

import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "scripts"))
from check_docs import BLOCK

# Give the tutorial's crate its own build directory, or Cargo would overwrite our library with one that lacks the C API.
PRELUDE = 'cargo() { CARGO_TARGET_DIR=$PWD/target CARGO_BUILD_BUILD_DIR=$PWD/target command cargo "$@"; }\n'
# Clear the variables that a packager may have set, because they would redirect the tutorial's `make install`.
PRELUDE += "unset DESTDIR LIBDIR BUILT MAKEFLAGS\n"


def script_of(section: str) -> str:
    script = PRELUDE
    for block in BLOCK.finditer(section):
        if block["language"] == "sh":
            script += block["code"]
        elif file := re.search(r"as\s`(\S+)`:\s*$", section[: block.start()]):
            script += f"printf %s {shlex.quote(block['code'])} >{shlex.quote(file[1])}\n"
        else:
            sys.exit(f"The page does not say where to save this block:\n{block['code']}")
    return script


def main() -> None:
    page = (ROOT / "docs/getting-started.md").read_text("utf-8")
    sections = dict(section.split("\n", 1) for section in page.split("\n## "))
    if len(sys.argv) != 2 or sys.argv[1] not in sections:
        sys.exit(__doc__)
    section = sections[sys.argv[1]]
    copied = [(ROOT / path).read_text("utf-8") for path in re.findall(r'(?m)^cp "\$QUEUECORE/(\S+)"', section)]
    expected = "".join(re.findall(r"(?m)^// prints: (.*\n)", "\n".join([section, *copied])))
    with tempfile.TemporaryDirectory() as directory:
        result = subprocess.run(["bash", "-ec", script_of(section)], cwd=directory, capture_output=True, text=True,
                                env={**os.environ, "QUEUECORE": str(ROOT)})
    if result.returncode != 0 or not expected or not result.stdout.endswith(expected):
        sys.exit(f"{result.stdout}{result.stderr}Exit status {result.returncode}; expected 0 and this output:\n{expected}")


if __name__ == "__main__":
    main()
