#!/bin/sh
# Usage: publish.sh DIRECTORY REGISTRY/NAME
# Pushes what `make dist IMAGE=REGISTRY/NAME` wrote: the image to REGISTRY/NAME, and the chart to
# REGISTRY/NAME/charts/limitd. Adds the image's SBOMs and both digests to DIRECTORY and its checksums.
# It needs Skopeo, Helm and Syft, and logs in with REGISTRY_USER and REGISTRY_PASSWORD.
set -eu

fail() {
	echo "$1" >&2
	exit 2
}

[ $# = 2 ] || fail "usage: publish.sh DIRECTORY REGISTRY/NAME"
: "${REGISTRY_USER:?}" "${REGISTRY_PASSWORD:?}"
image=$2
registry=${image%%/*}
# Skopeo would send a name without a host to a default registry.
echo "$image" | grep -Eq '^[^/]*[.:][^/]*/.' || fail "'$image' lacks a registry: write it like registry.example.com/limitd"

cd "$1"
sha256sum --check --quiet SHA256SUMS
version=$(sed -n 's/.* limitd_\(.*\)_image\.tar$/\1/p' SHA256SUMS)
prefix=limitd_${version:?SHA256SUMS lists no image}
values=$(helm show values "./${prefix}_chart.tgz")
echo "$values" | grep -Fqx "  repository: $image" || fail "the chart names another image: run make dist IMAGE=$image"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for arch in amd64 arm64; do
	skopeo --override-os linux --override-arch $arch copy --quiet "oci-archive:${prefix}_image.tar" "oci:$work/$arch"
	SYFT_CHECK_FOR_APP_UPDATE=false syft scan --from oci-dir "$work/$arch" --source-name "$image" --source-version "$version" \
		--output "spdx-json=${prefix}_image_$arch.spdx.json"
done

export REGISTRY_AUTH_FILE="$work/auth.json"
export HELM_REGISTRY_CONFIG="$work/auth.json"
printf %s "$REGISTRY_PASSWORD" | skopeo login --username "$REGISTRY_USER" --password-stdin "$registry"
skopeo copy --quiet --all --preserve-digests "oci-archive:${prefix}_image.tar" "docker://$image:$version"
helm push "${prefix}_chart.tgz" "oci://$image/charts"

for name in "$image:$version" "$image/charts/limitd:$version"; do
	skopeo inspect --raw "docker://$name" >"$work/manifest"
	digest=$(skopeo manifest-digest "$work/manifest")
	echo "$name@$digest"
done >"${prefix}_digests.txt"
sha256sum limitd[_-]"$version"[_.-]* >SHA256SUMS
