# This file has been checked with actionlint, but has not run on GitHub.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    env:
      GOFLAGS: -buildvcs=false
      LIMITD_TEST_REQUIRE_ALL: "1"
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size 6g # the tests make network namespaces and loop devices
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the suite compat builds the releases from history
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install the test programs
        run: |
          .ci/setup /opt/limitd-tools
          echo /opt/limitd-tools/env/bin >> "$GITHUB_PATH"
      - name: Install what only the nightly suites need
        run: |
          apt-get install -y --no-install-recommends default-jdk-headless maven
          micromamba create -q -y -p /opt/rust -c conda-forge rust
          echo /opt/rust/bin >> "$GITHUB_PATH"
      - run: make nightly
