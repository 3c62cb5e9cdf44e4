# For a tag such as v0.4.0: archives, packages, SDKs and SHA256SUMS, in a draft release.
# This file has been checked with actionlint, but has not run on GitHub.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: actions/setup-python@v5
        with:
          python-version: "3.13"
      - name: Check that the tag is the version
        run: grep -Fx "const version = \"${GITHUB_REF_NAME#v}\"" cmd/limitd/version.go
      - run: python -m pip install build hatchling
      - run: make dist
      - name: Check the files
        working-directory: dist
        run: |
          sha256sum --check SHA256SUMS
          grep '\.whl$' SHA256SUMS
          grep '\.tgz$' SHA256SUMS
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "limitd ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md."
