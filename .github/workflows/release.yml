# For a tag such as v0.4.0: the image and the chart in the repository's registry, and the files of
# `make dist` with SBOMs and SHA256SUMS in a draft release. Nothing is published unless the gate, the
# release check and the vulnerability check pass. The Kubernetes suite runs only if the repository has a
# runner for it, and the draft says whether it ran.
# This file has been checked with actionlint, but has not run on GitHub.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/ci.yml

  release-check:
    needs: tests
    uses: ./.github/workflows/tier.yml
    with:
      tier: release-check
      part: other

  kubernetes:
    needs: tests
    if: vars.TEST_RUNNER != ''
    uses: ./.github/workflows/tier.yml
    with:
      tier: release-check
      part: kubernetes

  dist:
    needs: [release-check, kubernetes]
    if: >-
      !cancelled() && needs.release-check.result == 'success' &&
      (needs.kubernetes.result == 'success' || needs.kubernetes.result == 'skipped')
    permissions:
      contents: write
      packages: write
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          check-latest: true
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: actions/setup-python@v5
        with:
          python-version: "3.13"
      - name: Check that the tag is the version
        run: grep -Fx "const version = \"${GITHUB_REF_NAME#v}\"" cmd/limitd/version.go
      - name: Check for known vulnerabilities, with the Go that builds the release
        env:
          LIMITD_TEST_REQUIRE_ALL: "1" # a check that cannot run fails
        run: .ci/suites vulns
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Buildah, Skopeo, Helm and Syft
        run: |
          sudo apt-get update
          sudo apt-get install -y buildah skopeo
          micromamba create -q -y -p "$RUNNER_TEMP/tools" -c conda-forge kubernetes-helm=4 syft=1
          echo "$RUNNER_TEMP/tools/bin" >> "$GITHUB_PATH"
      - name: Name the image
        run: echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
      - run: make dist IMAGE="$IMAGE"
      - name: Publish the image and the chart
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: deploy/publish.sh dist "$IMAGE"
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          KUBERNETES: >-
            ${{ needs.kubernetes.result == 'success' && 'The Kubernetes suite has passed.' ||
            '**The Kubernetes suite has not run for this release,** because no runner has cgroup v1.' }}
        run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "limitd ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md. $KUBERNETES"
