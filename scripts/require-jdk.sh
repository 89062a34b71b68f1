#!/usr/bin/env bash
# require-jdk.sh VERSION TOOL...: fails with a short message if a TOOL (mvn, java, javac) uses a JDK older than VERSION.
# Each tool is asked separately, because Maven follows JAVA_HOME and its own configuration, and the others follow PATH.
set -euo pipefail

for tool in "${@:2}"; do
    # JDK 8 reports its version as 1.8. Skip a missing or broken tool, whose error appears when the caller runs it.
    found=$("$tool" -version 2>&1 | grep -oP '^(Java version: |\w+ version "|javac )(1\.)?\K\d+') || continue
    ((found < $1)) || continue
    case $tool in
    mvn) advice="Set JAVA_HOME to a newer JDK." ;;
    */*) advice="Choose a newer JDK." ;;
    *) advice="Put a newer JDK's bin directory first in PATH." ;;
    esac
    echo "JDK $1 or later is required, but $tool uses JDK $found. $advice" >&2
    exit 1
done
