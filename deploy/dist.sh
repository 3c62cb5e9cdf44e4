#!/bin/sh
# Usage: dist.sh packages|lambda|image|chart|checksums
# Writes one part of a release into DIST. The Makefile sets the variables.
# shellcheck disable=SC2086 # RELEASE_BUILD, NFPM and owner hold several words
set -eu
umask 022

fail() {
	echo "$1" >&2
	exit 2
}

need() {
	command -v "$1" >/dev/null || fail "the $2 needs $1: install it, or run make dist-packages, which needs only Go and Git"
}

# build OS/ARCH FILE
build() {
	env GOOS="${1%/*}" GOARCH="${1#*/}" $RELEASE_BUILD -o "$2" ./cmd/limitd
}

# missing_links prints the paths that the pages in the working directory link to, and that it lacks.
missing_links() {
	find . -name '*.md' -exec grep -HoE '\]\([^):# ]+[#)]' {} + | sed -E 's|[^/]*:\]\((.*).$|\1|' |
		sed -E -e :up -e 's|/[^/.][^/]*/\.\./|/|' -e 't up' | sort -u |
		while read -r path; do [ -e "$path" ] || echo "$path"; done
}

# manual DIR copies the manual and its examples into DIR, with every file that their links lead to.
manual() {
	mkdir "$1"
	paths='README.md cluster.example.toml docs/*.md examples/admin.sh examples/gateways examples/policies
		deploy/aws deploy/helm deploy/monitoring deploy/package'
	while [ -n "$paths" ]; do
		git ls-files --error-unmatch -- $paths >"$stage/list" # no build output or secrets
		tar -cf "$stage/part.tar" -T "$stage/list"
		tar -xof "$stage/part.tar" -C "$1"
		paths=$(cd "$1" && missing_links)
	done
	chmod -R u=rwX,go=rX "$1"
}

packages() {
	manual "$stage/manual"
	owner='--uid 0 --gid 0' # BSD tar
	if tar --version | grep -q GNU; then owner='--owner=0 --group=0'; fi

	for platform in $PLATFORMS; do
		os=${platform%/*}
		arch=${platform#*/}
		name=${prefix}_${os}_$arch
		build "$platform" "$stage/limitd"
		(cd "$stage/manual" && tar $owner --numeric-owner -czf - -C .. limitd -C manual -- * .[!.]*) >"$name.tar.gz"
		echo "created archive: $name.tar.gz"
		[ "$os" = linux ] || continue
		for format in deb rpm; do
			env VERSION="$version" ARCH="$arch" STAGE="$stage" \
				$NFPM package --config deploy/package/nfpm.yaml --packager $format --target "$name.$format"
		done
	done
}

# Lambda unpacks a layer into /opt.
lambda() {
	mkdir "$stage/bin" "$stage/extensions"
	install -m 755 deploy/lambda-extension.sh "$stage/extensions/limitd-proxy"
	install -m 644 LICENSE "$stage/LICENSE.limitd"
	for platform in $PLATFORMS; do
		[ "${platform%/*}" = linux ] || continue
		need zip 'Lambda layer'
		name=${prefix}_lambda_${platform#*/}.zip
		build "$platform" "$stage/bin/limitd"
		(cd "$stage" && zip -qrX layer.zip bin extensions LICENSE.limitd)
		mv "$stage/layer.zip" "$name"
		echo "created layer: $name"
	done
}

# staged_buildah leaves the user's own images alone.
staged_buildah() {
	buildah --root "$stage/storage" --runroot "$stage/run" --storage-driver vfs "$@"
}

# image builds the Dockerfile's last stage, which needs no base image and no emulator.
image() {
	case $PLATFORMS in
	*linux/*) need buildah image ;;
	*)
		echo "no image: PLATFORMS has no Linux platform"
		return
		;;
	esac
	roots=${CA_BUNDLE:-/etc/ssl/certs/ca-certificates.crt}
	[ -s "$roots" ] || fail "$roots has no root certificates for the image: set CA_BUNDLE to a file that does"
	files=$stage/build
	mkdir -p "$files/etc/ssl/certs" "$files/out/usr/bin" "$files/state/data"
	mkdir -m 1777 "$files/out/tmp"
	cat "$roots" >"$files/etc/ssl/certs/ca-certificates.crt"
	sed -n '/^FROM scratch$/,$p' deploy/Dockerfile >"$files/Dockerfile"
	# Without root, only Buildah can delete its layers.
	trap 'staged_buildah rmi --all --force >/dev/null || true; rm -rf "$stage"' EXIT
	for platform in $PLATFORMS; do
		[ "${platform%/*}" = linux ] || continue
		build "$platform" "$files/out/usr/bin/limitd"
		staged_buildah build --quiet --pull-never --isolation chroot --platform "$platform" --manifest localhost/limitd \
			--timestamp "${SOURCE_DATE_EPOCH:-0}" --build-context build="$files" "$files"
	done
	staged_buildah manifest push --quiet --all --format oci localhost/limitd "oci-archive:$stage/image.tar:$version"
	mv "$stage/image.tar" "${prefix}_image.tar"
	echo "created image: ${prefix}_image.tar"
}

chart() {
	need helm chart
	echo "$IMAGE" | grep -Eqx '([a-z0-9.-]+:[0-9]+/)?[a-z0-9][a-z0-9._/-]*' ||
		fail "IMAGE: '$IMAGE' is not a repository in lower case and without a tag, such as registry.example.com/limitd"
	cp -R deploy/helm/limitd "$stage"
	sed "s|^  repository: limitd\$|  repository: $IMAGE|" deploy/helm/limitd/values.yaml >"$stage/limitd/values.yaml"
	helm package "$stage/limitd" --destination "$stage" >/dev/null
	mv "$stage/limitd-$version.tgz" "${prefix}_chart.tgz" # the npm tarball has the name that Helm gives
	echo "created chart: ${prefix}_chart.tgz"
}

checksums() {
	sha256=sha256sum
	command -v $sha256 >/dev/null || sha256='shasum -a 256'
	cd "$DIST"
	$sha256 limitd[_-]"$version"[_.-]* >SHA256SUMS
}

for platform in ${PLATFORMS:-""}; do
	case $platform in
	linux/amd64 | linux/arm64 | darwin/amd64 | darwin/arm64) ;;
	*) fail "PLATFORMS: '$platform' is not linux/amd64, linux/arm64, darwin/amd64 or darwin/arm64" ;;
	esac
done
version=$(sed -n 's/^const version = "\(.*\)"$/\1/p' cmd/limitd/version.go)
: "${version:?not found in cmd/limitd/version.go}"
prefix=$DIST/limitd_$version
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$DIST"

case ${1:-} in
packages | lambda | image | chart | checksums) "$1" ;;
*) fail "usage: dist.sh packages|lambda|image|chart|checksums" ;;
esac
