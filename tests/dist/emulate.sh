#!/bin/bash
# emulate: runs a command so that qemu runs its ARM64 programs. Needs root and Linux 6.7, where a
# user namespace has its own rules for starting programs. Usage: emulate.sh SYSROOT COMMAND...
set -euo pipefail
[ "$(id -u)" = 0 ] || { echo "skipped: the emulation needs root"; exit 0; }
sh tests/lib/deps.sh qemu
# qemu's default processor signs pointers, which is very slow.
export QEMU_LD_PREFIX=$1 QEMU_CPU=cortex-a72 RAILGUN_TEST_SLOW=1
# Emulated programs see the sysroot's time zones, which may be newer than this machine's.
export PYTHONTZPATH=$1/usr/share/zoneinfo
shift

# Only a process outside the namespace can give it all users, which some tests need.
outer=$(readlink /proc/$$/ns/user)
{
    while [ "$(readlink /proc/$$/ns/user)" = "$outer" ]; do sleep 0.05; done
    for map in gid_map uid_map; do echo '0 0 4294967295' > /proc/$$/$map; done
} &
exec unshare --user --mount --net --keep-caps sh -ec '
    until [ "$(id -u)" = 0 ]; do sleep 0.05; done
    ip link set lo up
    mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
    [ "$(uname -m)" = aarch64 ] || cat /usr/lib/binfmt.d/qemu-aarch64.conf > /proc/sys/fs/binfmt_misc/register
    exec "$@"' sh "$@"
