name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # Pinned, because each version of Rust has other lints.
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  linux:
    runs-on: ubuntu-24.04
    container: gcc:16
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The tests compare with the latest release.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: |
          curl -sSf https://sh.rustup.rs | sh -s -- -y --default-toolchain "$RUSTUP_TOOLCHAIN" --profile minimal -c clippy,rustfmt
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: tools
          create-args: actionlint cmake=4.4 maven=3.10 openjdk=25 python=3.15
      - run: | # The tracker has separate code for Java before 22.
          micromamba create --yes --prefix /opt/jdk17 --channel conda-forge openjdk=17
          JDK=/opt/jdk17/lib/jvm .ci/run
        shell: micromamba-shell {0}

  miri:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install nightly --profile minimal --component miri,rust-src --no-self-update
      - run: make test-miri

  # Cargo keeps any version that a user has locked, as long as it satisfies our Cargo.toml. This job uses a new project,
  # because the other packages in our workspace would raise the minimums.
  oldest-dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: |
          cargo new "$RUNNER_TEMP/broker"
          cd "$RUNNER_TEMP/broker"
          cargo add queuecore --path "$GITHUB_WORKSPACE" --no-default-features
          RUSTC_BOOTSTRAP=1 cargo generate-lockfile -Z minimal-versions
          cargo check --locked
          cargo check --locked --features queuecore/async,queuecore/capi

  crate:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: cargo test --locked --features async
