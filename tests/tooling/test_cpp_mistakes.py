"""A C++ condition that would take a granted request for a refused one must fail to compile, and say what to write."""

import re
import shutil
import subprocess
import unittest
from itertools import product
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
COMPILERS = ["g++", *filter(shutil.which, ["clang++-22"])]
STANDARDS = ["c++17", "c++26"]
CALLS = ["tracker.admit(1)", "tracker.reserve(1)", "tracker.wait_for_space()"]
MISTAKES = [
    "if (CALL) return;",
    "if (!CALL) return;",
    "while (CALL) return;",
    "if (auto result = CALL) return;",
    "bool ok = CALL; (void)ok;",
    "bool ok = true; ok &= CALL; (void)ok;",
    "(void)(CALL & tracker.is_full());",
    "(void)(CALL & CALL);",
    "assert(CALL);",
    "if (tracker.is_full() && CALL) return;",
    "(void)(CALL ? 1 : 2);",
    "(void)[&]() -> bool { return CALL; };",
]


def diagnostics(compiler: str, standard: str, source: str, *flags: str) -> str:
    command = [compiler, f"-std={standard}", "-Iinclude", "-fsyntax-only", *flags, "-x", "c++", "-"]
    return subprocess.run(command, input=source, capture_output=True, text=True, check=False, cwd=TOP, timeout=300).stderr


class CppMistakesTest(unittest.TestCase):
    def test_a_condition_on_a_blocking_request_fails_with_advice(self) -> None:
        statements = [mistake.replace("CALL", call) for mistake, call in product(MISTAKES, CALLS)]
        functions = [f"void f{index}(queuecore::Usage& tracker) {{ {statement} }}" for index, statement in enumerate(statements)]
        source = "\n".join(["#include <cassert>", "#include <queuecore/usage.hpp>", "#line 1", *functions])
        for compiler, standard in product(COMPILERS, STANDARDS):
            no_error_limit = "-fmax-errors=0" if compiler == "g++" else "-ferror-limit=0"
            output = diagnostics(compiler, standard, source, no_error_limit)
            # Each piece is one error with its notes.
            errors = re.split(r"(?m)^(?=\S+ error: )", output)[1:]
            for line, statement in enumerate(statements, 1):
                with self.subTest(compiler=compiler, standard=standard, statement=statement):
                    message = "".join(error for error in errors if f"<stdin>:{line}:" in error)
                    self.assertRegex(message, "compare.the.result.with.QC_OK")

    def test_uses_as_a_status_compile_without_warnings(self) -> None:
        source = '#include "tests/cpp/usage_result_test.cpp"'
        for compiler, standard in product(COMPILERS, STANDARDS):
            with self.subTest(compiler=compiler, standard=standard):
                self.assertEqual(diagnostics(compiler, standard, source, "-Wall", "-Wextra", "-Wpedantic"), "")
