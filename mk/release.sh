#!/bin/bash
# release: builds and checks all files that a tag publishes. build/publish exists only if every
# check has passed. The logs stay in build/publish-logs. Usage: release.sh VERSION TAG ARCH...
set -euo pipefail
version=$1 tag=$2 arches=("${@:3}")
out=build/publish logs=build/publish-logs
refuse() { echo "release: $*" >&2; exit 1; }

check_version() { # FILE LINE: the file must have this whole line
    grep -qxF -- "$2" "$1" || refuse "$1 lacks the line '$2'"
}

# A test that cannot run here exits with 0, and says "skipped". That must not pass for a release.
step() { # ARGUMENTS OF MAKE
    local log start=$SECONDS
    log=$logs/$(tr -c '[:alnum:]_\n-' . <<< "$*").log
    echo "make $*"
    if ! make --no-print-directory BUILD=release "$@" > "$log" 2>&1 < /dev/null ||
        grep -aq '^skipped' "$log"; then
        tail -n 20 "$log" >&2
        refuse "make $* has failed, or was skipped: see $log"
    fi
    echo "  ok, $((SECONDS - start)) s"
}

rm -rf $out $out.new $logs
[ -z "$(git status --porcelain)" ] || refuse "the clone has changes that are not committed"
[ "${tag:-v$version}" = "v$version" ] || refuse "the tag is $tag, but the sources have the version $version"
check_version client/railgun.h "#define RG_VERSION \"$version\""
check_version package.json "  \"version\": \"$version\","
check_version sdk/js/package.json "  \"version\": \"$version\","
check_version docker/chart/Chart.yaml "version: $version"
check_version docker/chart/Chart.yaml "appVersion: $version"
check_version debian/changelog "railgun ($version) unstable; urgency=medium"
check_version CHANGELOG.md "## $version"

unset MAKEFLAGS
rm -rf build/dist
mkdir -p $out.new $logs
for arch in "${arches[@]}"; do
    case $arch-$(uname -m) in
    x86_64-x86_64 | arm64-aarch64) step check-dist ;;
    arm64-x86_64) step arm-release ;;
    *) refuse "this machine cannot check programs for '$arch'; choose others with ARCHES=" ;;
    esac
done
step check-deb
step laws MINUTES=5 BIN=build/release-tuned/bin # other tests use programs that are not tuned
step sdk
step test T=sdk/js/install
step chart

cp build/dist/railgun*.{tar.gz,whl,libraries.txt} build/deb/*.deb build/sdk/*.tgz $out.new
mv $out.new/railgun{,-npm}-"$version".tgz # Helm gives the chart the same name
# The packages' programs are stripped. This list gives the addresses in a crash report their names.
nm --numeric-sort build/release-tuned/bin/* | gzip > "$out.new/railgun_$version.symbols.gz"
PATH=build/kubernetes/bin:$PATH helm package docker/chart --destination $out.new > /dev/null
git archive --prefix="railgun-$version/" --output="$out.new/railgun-$version-source.tar.gz" HEAD
awk -v heading="## $version" '/^## / { is_in = $0 == heading; next } is_in' CHANGELOG.md > $out.new/NOTES.txt
(cd $out.new && sha256sum -- * > ../SHA256SUMS && mv ../SHA256SUMS .)
mv $out.new $out
du -h $out/*
