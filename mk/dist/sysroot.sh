#!/bin/sh
# sysroot: unpack Debian 12's libraries and headers, with all security updates, into a folder.
# It needs no root. A folder is used again for a day. Usage: sysroot.sh amd64|arm64 FOLDER
# For each package, FOLDER/packages has a file: a line with its versions, then its files.
set -eu
root=$2
mkdir -p "${root%/*}"
exec 9> "$root.lock"
flock 9
wanted=$(grep -m 1 '^packages=' tests/lib/deps.sh | grep -oE '[a-z0-9.-]+-dev' | xargs)
wanted="$wanted librdkafka-dev libnats-dev libpython3.11-dev check libsubunit-dev base-files tzdata"
[ "$(find "$root/wanted" -mtime 0 -exec cat {} + 2> /dev/null)" != "$wanted" ] || exit 0

echo "fetching Debian 12's libraries for $1"
rm -rf "$root.new"
# This variant runs nothing from the packages, so it is safe without a chroot.
mmdebstrap --mode=chrootless --variant=extract --skip=check/chrootless,check/qemu,cleanup \
    --aptopt="$(apt-config dump | grep -iE '^Acquire::(Check-Valid-Until|https?::Proxy)' || echo '#')" \
    --architectures="$1" --include="$wanted" bookworm "$root.new" < /dev/null > "$root.log" 2>&1 || {
    tail -n 5 "$root.log" >&2
    echo "cannot fetch Debian 12's libraries: that needs mmdebstrap, Debian's keys and a network" >&2
    exit 1
}
mkdir "$root.new/packages"
for file in "$root.new"/var/cache/apt/archives/*.deb; do
    name=${file##*/}
    case $name in *-dev_*) continue ;; esac
    {
        dpkg-deb --show --showformat='${Version} ${source:Package} ${source:Version}\n' "$file"
        dpkg-deb --fsys-tarfile "$file" | tar -t
    } > "$root.new/packages/${name%%_*}"
done
rm -rf "$root.new/var" "$root.new/dev" "$root.new/etc" "$root.new/tmp" "$root.new/run"
find "$root.new" -type l -lname '/*' | while read -r link; do
    ln -sfnr "$root.new$(readlink "$link")" "$link"
done
# qemu looks for each path in this folder first. Its empty /proc would hide the real one.
find "$root.new" -type d -empty -delete
echo "$wanted" > "$root.new/wanted"
rm -rf "$root"
mv "$root.new" "$root"
