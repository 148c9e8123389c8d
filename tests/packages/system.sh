# shellcheck shell=bash
# system: makes a minimal Debian in a folder, and runs commands there. Needs root.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/railgun
if [ "$(id -u)" != 0 ] || ! unshare --mount --pid --fork true; then
    echo "skipped debian: it needs root, and namespaces"
    exit 0
fi
command -v mmdebstrap > /dev/null || sh tests/lib/deps.sh bootstrap
mkdir -p "$cache"

# system_make ROOT RELEASE PACKAGES: it has the user "newcomer", and this machine's settings for
# apt's mirror. A finished one is used again.
system_make() {
    if [ ! -e "$1/ready" ]; then
        rm -rf --one-file-system "$1"
        unshare --mount mmdebstrap --quiet --variant=minbase --include="$3" \
            --aptopt="$(apt-config dump | grep -iE '^Acquire::(Check-Valid-Until|https?::Proxy)' || echo '#')" \
            --dpkgopt=force-unsafe-io "$2" "$1"
        chroot "$1" useradd --create-home newcomer
        echo 'newcomer ALL=(ALL) NOPASSWD: ALL' >> "$1/etc/sudoers"
        touch "$1/ready"
    fi
    cat /etc/resolv.conf > "$1/etc/resolv.conf"
    printf '127.0.0.1 localhost %s\n::1 localhost\n' "$(hostname)" > "$1/etc/hosts"
}

# system_run ROOT USER COMMAND: runs it in /src. After a plain chroot, it could make no user namespaces.
system_run() {
    unshare --mount --pid --fork --kill-child sh -ec '
        mount --bind "$1" "$1" && cd "$1"
        mount -t proc proc proc && mount --rbind /dev dev && mount --rbind /sys sys
        pivot_root . mnt && umount --lazy /mnt && cd /src
        setpriv --reuid "$2" --regid "$2" --init-groups --reset-env env LANG=C.UTF-8 sh -ec "$3"
        exit' sh "$@"
}
