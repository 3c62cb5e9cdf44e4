# The targets of .ci/run, as parallel jobs. This file has been checked with actionlint, but has not run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  make:
    name: ${{ matrix.targets }}
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size 6g # the tests make network namespaces and loop devices
    strategy:
      fail-fast: false
      matrix:
        targets:
          - test FULL=1
          - lint console-lint darwin
          - bolt failpoint nextformat mutants
          - fuzz
          - jepsen
          - e2e e2e-race
          - churn clients-ci
          - deploy-test
          - sdk streams
          - compat libraries
    env:
      GOFLAGS: -buildvcs=false
      LIMITD_TEST_REQUIRE_ALL: "1"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make compat builds the releases from history
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the test programs
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          .ci/setup /opt/limitd-tools
          echo /opt/limitd-tools/env/bin >> "$GITHUB_PATH"
      - run: make -k ${{ matrix.targets }}
