#!/bin/bash
# debian: runs a command on a copy of the sources, in another release of Debian. Needs root.
#
#     debian.sh RELEASE COMMAND          on a new, minimal system, as a user with sudo
#     debian.sh --keep RELEASE COMMAND   as root, on a system that keeps its packages and its ccache
set -euo pipefail
cd "$(dirname "$0")/../.."
cache=${XDG_CACHE_HOME:-$HOME/.cache}/railgun
if [ "$(id -u)" != 0 ] || ! unshare --mount --pid --fork true; then
    echo "skipped debian: it needs root, and namespaces"
    exit 0
fi
command -v mmdebstrap > /dev/null || sh tests/lib/deps.sh packages
mkdir -p "$cache"
if [ "$1" = --keep ]; then
    shift
    root=$cache/debian-$1 user=root packages=make,ccache
    exec 9> "$root.lock"
    flock 9
else
    root=$(mktemp -d "$cache/new-XXXXXX") user=newcomer packages=make,git,sudo
    trap 'rm -rf --one-file-system "$root"' EXIT
fi
if [ ! -e "$root/ready" ]; then
    rm -rf --one-file-system "$root"
    unshare --mount mmdebstrap --quiet --variant=minbase --include=$packages \
        --dpkgopt=force-unsafe-io "$1" "$root"
    chroot "$root" useradd --create-home newcomer
    echo 'newcomer ALL=(ALL) NOPASSWD: ALL' >> "$root/etc/sudoers"
    touch "$root/ready"
fi
cat /etc/resolv.conf > "$root/etc/resolv.conf"
printf '127.0.0.1 localhost %s\n::1 localhost\n' "$(hostname)" > "$root/etc/hosts"
rm -rf "$root/src" && mkdir "$root/src"
git ls-files -zco --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$root/src"
chroot "$root" chown -R $user: /src

# After a plain chroot, the tests could make no user namespaces.
unshare --mount --pid --fork --kill-child sh -ec '
    mount --bind "$1" "$1" && cd "$1"
    mount -t proc proc proc && mount --rbind /dev dev && mount --rbind /sys sys
    pivot_root . mnt && umount --lazy /mnt && cd /src
    setpriv --reuid "$2" --regid "$2" --init-groups --reset-env env LANG=C.UTF-8 sh -ec "$3"
    exit' sh "$root" $user "$2"
