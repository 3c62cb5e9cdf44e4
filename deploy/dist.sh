#!/bin/sh
# Usage: dist.sh DIRECTORY OS/ARCH...
# Writes release archives, Linux packages and checksums. `make dist` sets NFPM and RELEASE_BUILD.
set -eu
umask 022
dist=$1
shift
[ $# -gt 0 ] || set -- ''
for platform; do
	case $platform in
	linux/amd64 | linux/arm64 | darwin/amd64 | darwin/arm64) ;;
	*)
		echo "PLATFORMS: '$platform' is not linux/amd64, linux/arm64, darwin/amd64 or darwin/arm64" >&2
		exit 2
		;;
	esac
done

version=$(sed -n 's/^const version = "\(.*\)"$/\1/p' cmd/limitd/version.go)
: "${version:?not found in cmd/limitd/version.go}"
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$dist" "$stage/deploy"
cp -R LICENSE README.md CHANGELOG.md cluster.example.toml docs "$stage"
cp -R deploy/monitoring deploy/package "$stage/deploy"

owner='--uid 0 --gid 0' # BSD tar
if tar --version | grep -q GNU; then owner='--owner=0 --group=0'; fi

for platform; do
	os=${platform%/*} arch=${platform#*/}
	name=$dist/limitd_${version}_${os}_$arch
	env GOOS="$os" GOARCH="$arch" $RELEASE_BUILD -o "$stage/limitd" ./cmd/limitd
	(cd "$stage" && tar $owner --numeric-owner -czf - -- *) >"$name.tar.gz"
	echo "created archive: $name.tar.gz"
	[ "$os" = linux ] || continue
	for format in deb rpm; do
		env VERSION="$version" ARCH="$arch" STAGE="$stage" \
			$NFPM package --config deploy/package/nfpm.yaml --packager $format --target "$name.$format"
	done
done

sha256=sha256sum
command -v $sha256 >/dev/null || sha256='shasum -a 256'
cd "$dist"
$sha256 limitd[_-]"$version"[_.-]* >SHA256SUMS # with the SDKs, if they were built
