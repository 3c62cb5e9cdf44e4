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
    strategy:
      fail-fast: false
      max-parallel: 1
      matrix:
        tier: [release-check, nightly]
    uses: ./.github/workflows/tier.yml
    with:
      tier: ${{ matrix.tier }}
      part: other
      seed: ${{ github.run_number }}000 # some suites also use the seeds that follow

  kubernetes:
    if: vars.TEST_RUNNER != ''
    uses: ./.github/workflows/tier.yml
    with:
      tier: nightly # includes the release check's tests
      part: kubernetes
      seed: ${{ github.run_number }}000
