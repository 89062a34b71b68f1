"""Runs the scripts that build Java with stand-ins for Maven and the JDK, which only print a version."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def run(command: str, maven_jdk: str, path_jdk: str) -> tuple[int, str]:
    """Returns the exit status and the error output. Cargo fails, so nothing is built even if a check is missing."""
    programs = {
        "mvn": f"echo 'Apache Maven 3.8.7\nJava version: {maven_jdk}, vendor: Debian'",
        "java": f"echo 'Picked up JAVA_TOOL_OPTIONS: -Xmx1g\nopenjdk version \"{path_jdk}\" 2025-04-15' >&2",
        "javac": f"echo javac {path_jdk}",
        "cargo": "exit 99",
    }
    with tempfile.TemporaryDirectory() as directory:
        for name, body in programs.items():
            Path(directory, name).write_text(f"#!/bin/sh\n{body}\n")
            Path(directory, name).chmod(0o755)
        result = subprocess.run(command.split(), cwd=ROOT, capture_output=True, text=True, timeout=60,
                                env={"PATH": f"{directory}:{os.environ['PATH']}"}, check=False)
    return result.returncode, result.stderr


class RequireJdkTest(unittest.TestCase):
    def test_an_old_jdk_stops_the_build_with_one_line(self) -> None:
        for command, maven_jdk, path_jdk, expected in [
            ("scripts/build-java.sh", "1.8.0_452", "17.0.15", "JDK 11 or later .* mvn uses JDK 8.*JAVA_HOME"),
            ("java/check-activemq/run.sh", "11.0.27", "17.0.15", "JDK 17 or later .* mvn uses JDK 11.*JAVA_HOME"),
            ("java/bench/run.sh", "17.0.15", "11.0.27", "JDK 17 or later .* javac uses JDK 11.*PATH"),
            ("scripts/require-jdk.sh 11 java", "17.0.15", "1.8.0_452", "JDK 11 or later .* java uses JDK 8.*PATH"),
        ]:
            with self.subTest(command):
                status, errors = run(command, maven_jdk, path_jdk)
                self.assertRegex(errors, rf"\A{expected}.*\n\Z")
                self.assertEqual(status, 1)

    def test_a_usable_jdk_for_maven_is_not_rejected(self) -> None:
        for maven_jdk in ["11.0.27", "25", "26-ea", "unknown"]:
            with self.subTest(maven_jdk):
                self.assertEqual(run("scripts/build-java.sh", maven_jdk, "1.8.0_452"), (99, ""))
