#!/bin/bash
# debian: runs a command on a copy of the sources, in another release of Debian. Needs root.
#
#     debian.sh RELEASE COMMAND          on a new, minimal system, as a user with sudo
#     debian.sh --keep RELEASE COMMAND   as root, on a system that keeps its packages and its ccache
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/packages/system.sh
if [ "$1" = --keep ]; then
    shift
    root=$cache/debian-$1 user=root packages=make,ccache
    exec 9> "$root.lock"
    flock 9
else
    root=$(mktemp -d "$cache/new-XXXXXX") user=newcomer packages=make,git,sudo
    trap 'rm -rf --one-file-system "$root"' EXIT
fi
system_make "$root" "$1" $packages
rm -rf "$root/src" && mkdir "$root/src"
git ls-files -zco --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$root/src"
chroot "$root" chown -R $user: /src
system_run "$root" $user "$2"
