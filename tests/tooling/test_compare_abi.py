"""Edits tests/abi.txt as a contributor might, and checks which edits scripts/compare_abi.py accepts."""

import subprocess
import tempfile
import unittest
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
RELEASED = TESTS / "abi.txt"
FUNCTION = "qc_status qc_history_clear(qc_history *history);"


class CompareAbiTest(unittest.TestCase):
    def complaint_about(self, old: str, new: str) -> str:
        """Returns the first line of the error message, which is empty if the edit is accepted."""
        self.assertEqual(RELEASED.read_text().count(old), 1, old)
        with tempfile.NamedTemporaryFile("w") as current:
            current.write(RELEASED.read_text().replace(old, new))
            current.flush()
            run = subprocess.run([TESTS.parent / "scripts/compare_abi.py", RELEASED, current.name], capture_output=True, text=True, check=False)
        self.assertEqual(run.returncode, 1 if run.stderr else 0)
        return run.stderr.partition("\n")[0]

    def test_new_declarations_are_accepted(self) -> None:
        new = "void qc_new(void);\ntypedef struct qc_pair { int a;\nint b;\n} qc_pair;\ntypedef enum qc_color { QC_RED = 0, } qc_color;\n"
        self.assertEqual(self.complaint_about(FUNCTION, new + FUNCTION), "")

    def test_a_struct_with_struct_size_may_grow_at_its_end(self) -> None:
        self.assertEqual(self.complaint_about("} qc_group_stats;", "uint64_t a;\nuint64_t b;\n} qc_group_stats;"), "")

    def test_a_removed_function_is_rejected(self) -> None:
        self.assertEqual(self.complaint_about(FUNCTION, ""), "qc_history_clear was removed:")

    def test_a_changed_declaration_is_rejected(self) -> None:
        edits = [
            ("qc_history_clear", FUNCTION, FUNCTION.replace(")", ", int flags)")),
            ("qc_group_on_signal", "void (*signal)(void *ctx)", "int (*signal)(void *ctx)"),
            ("qc_notify_fn", "void (*qc_notify_fn)", "int (*qc_notify_fn)"),
            ("qc_entry", "typedef uint64_t qc_entry;", "typedef uint32_t qc_entry;"),
            ("qc_presence", "QC_LIVE = 1", "QC_LIVE = 3"),
            ("qc_status", "QC_OK = 0, ", ""),
            ("qc_message", "} qc_message;", "uint64_t added;\n} qc_message;"),
            ("qc_group_stats", "uint64_t reading;", "uint64_t added;\nuint64_t reading;"),
            ("qc_group_stats", "uint64_t ticks;\n", ""),
            ("qc_group_stats", "uint64_t ticks;", "uint32_t ticks;"),
            ("qc_group_stats", "uint64_t queues;\nuint64_t reading;", "uint64_t reading;\nuint64_t queues;"),
        ]
        for name, old, new in edits:
            with self.subTest(new=new):
                self.assertEqual(self.complaint_about(old, new), f"{name} was changed:")
