# This file has been checked with actionlint, but has not run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # from release.yml

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90 # two slow cores need about an hour without the cache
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
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
          key: go-gate-${{ hashFiles('go.sum', 'Makefile') }}
          restore-keys: go-gate-
      - run: .ci/run
