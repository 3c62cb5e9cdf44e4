#!/bin/sh
# boot.sh ROOT: run systemd in a container without a network, until standard input closes.
# Writes the process ID of systemd-nspawn to ROOT.pid. Run it in a new mount namespace.
set -eu
mount -n -t tmpfs tmpfs /run # hides this machine's service manager and bus

# systemd takes over the cgroup that it starts in, so it gets a new one below ours.
# systemd-nspawn expects the same name in both hierarchies.
name=limitd-test-$$
groups=
trap '[ -z "$groups" ] || find $groups -depth -type d -delete' EXIT
while IFS=: read -r _ controllers path; do
	case $controllers in
	name=systemd) top=/sys/fs/cgroup/systemd ;;
	'') top=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || continue ;;
	*) continue ;;
	esac
	mkdir "$top$path/$name"
	groups="$groups $top$path/$name"
done </proc/self/cgroup

(
	for group in $groups; do echo 0 >"$group/cgroup.procs"; done
	exec systemd-nspawn --boot --directory "$1" --machine "$name" --private-network --register=no --keep-unit \
		--link-journal=no --resolv-conf=off --timezone=off --settings=no --console=read-only
) &
echo $! >"$1.pid"
cat >/dev/null
kill $!
wait $!
