#!/bin/bash
# archive: unpacks the archive, and runs its tutorial over TLS, with an object store.
# Usage: archive.sh S3_ENDPOINT [SITE]. The second is for system_files.sh.
set -euo pipefail
trap 'echo "FAILED in line $LINENO: $BASH_COMMAND"; tail -n 20 ~/said ~/run/log/*.log' ERR
[ -z "$(command -v cc python3 openssl)" ]
mkdir ~/"my tools" ~/bin ~/old
tar -xf ./*.tar.gz -C ~/"my tools"
cd
top=$(echo ~/"my tools"/*)
ln -s "$top/bin/adminctl" bin
PATH=~/bin:$PATH

{
    adminctl up --detach --listen 0.0.0.0
    AWS_ACCESS_KEY_ID=AK AWS_SECRET_ACCESS_KEY=SK adminctl store set "s3://bucket/shop?endpoint=$1"
    adminctl user add owner --role root > owner.token
    adminctl down
} > said 2>&1
grep -q '?ca=' owner.token
sed -n '/^```sh/,/^```/{/^```/!p}' "$top/share/doc/railgun/docs/use/tutorial.md" > tutorial.sh
RAILGUN_SERVER=$(< owner.token) RAILGUN_FRONTD_LISTEN_LOCAL=none bash -e tutorial.sh > said 2>&1
grep -o ' # .*' tutorial.sh | grep -o '"[^"]*"' | tr -d '"' > expected
while read -r words; do grep -qF "$words" said; done < expected
{ adminctl up --detach && adminctl store ship --wait && adminctl store check && adminctl down; } > said 2>&1

# The system has no time zones, or TZDIR names the archive's: frontd must be allowed to read them.
[ -z "${2:-}" ] || TZDIR=$([ ! -d /usr/share/zoneinfo/Europe ] || echo "$top/share/zoneinfo") \
    bash /src/system_files.sh "$2" /src/site.pem

# refuses WORDS COMMAND...: it fails with one line.
refuses() { ! "${@:2}" > said 2>&1 && grep -q "$1" said && [ "$(wc -l < said)" = 1 ]; }
refuses "$(id -u)" adminctl up --detach --dir /usr/node
for program in "$top"/libexec/*; do
    ldd "$program" > said
    [ -z "$(grep -vE 'my tools|vdso|ld-linux|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+)\.so' said || true)" ]
done

# An old system: it names its version, and cannot load the program.
printf '#!/bin/sh\necho glibc 2.31\n' > old/getconf
chmod +x old/getconf
cp /bin/false "$top/libexec/pushd"
PATH=~/old:$PATH refuses 'needs glibc 2.34 .* has glibc 2.31. Use' "$top/bin/pushd"
