# Runs a part of `make release-check` or `make nightly`, for release.yml and nightly.yml.
# This file has been checked with actionlint, but has not run on GitHub.
name: Tier

on:
  workflow_call:
    inputs:
      tier:
        type: string
        required: true
      part: # kubernetes or other
        type: string
        required: true
      seed:
        type: string
        default: ""

permissions:
  contents: read

jobs:
  tier:
    env:
      GOFLAGS: -buildvcs=false
      LIMITD_TEST_REQUIRE_ALL: "1"
      PART: ${{ inputs.part }}
      SEED: ${{ inputs.seed }}
      TIER: ${{ inputs.tier }}
    # The Kubernetes suites need cgroup v1, which ubuntu-24.04 lacks. See "Publishing" in CONTRIBUTING.md.
    runs-on: ${{ inputs.part == 'kubernetes' && vars.TEST_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 360
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --cgroupns private --shm-size 6g # the tests make namespaces, cgroups and loop devices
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
      - name: Install what the gate does not need
        run: |
          apt-get install -y --no-install-recommends default-jdk-headless maven
          micromamba create -q -y -p /opt/rust -c conda-forge rust
          echo /opt/rust/bin >> "$GITHUB_PATH"
      - name: Restore earlier results and the fuzzers' corpus
        id: results
        uses: actions/cache/restore@v4
        with:
          path: test-results
          key: ${{ inputs.tier }}-${{ inputs.part }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: |
            ${{ inputs.tier }}-${{ inputs.part }}-${{ github.run_id }}-
            ${{ inputs.tier }}-${{ inputs.part }}-
      - name: Drop the results of other commits
        run: |
          mkdir -p test-results
          find test-results -mindepth 1 -maxdepth 1 ! -name corpus ! -name "$(git rev-parse --short=12 HEAD)" -exec rm -r {} +
      - run: make "$TIER"
        timeout-minutes: 330 # leaves time to save the results
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: test-results
          key: ${{ steps.results.outputs.cache-primary-key }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ inputs.tier }}-${{ inputs.part }}-${{ github.run_attempt }}
          path: |
            test-results
            !test-results/corpus
            **/testdata/fuzz
