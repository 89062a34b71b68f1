#!/usr/bin/env python3
"""count_tests.py REPORT...: prints the totals of Maven's XML test reports, which Maven omits with --quiet."""

import sys
from collections import Counter
from xml.etree import ElementTree


def outcome_of(case: ElementTree.Element) -> str:
    tags = {child.tag for child in case}
    if tags & {"failure", "error"}:
        return "failed"
    return "skipped" if "skipped" in tags else "passed"


def count_report(report: str) -> Counter[str]:
    try:
        return Counter(map(outcome_of, ElementTree.parse(report).iter("testcase")))
    except ElementTree.ParseError as error:
        print(f"Cannot read {report}: {error}")
        return Counter(failed=1)


if __name__ == "__main__":
    total = sum(map(count_report, sys.argv[1:]), Counter[str]())
    print(f"JUnit: {total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped")
