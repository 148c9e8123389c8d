#!/bin/bash
# run: installs the release build into a temporary folder, builds an example against it, checks that
# it opens the data of each earlier format and serves the programs of the last release
# (tests/compat/*/check.sh), and uninstalls. Ends with "N passed, N failed".
# A word chooses one part:
#     run.sh build      only builds the last release
#     run.sh install    installs and uninstalls
#     run.sh RELEASE    checks build/release against this release, such as 80771a3
# After `run.sh build` and `make BUILD=release all`, the parts need no network, and can run at once
# in network namespaces.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
releases=(80771a3 c2207646 970d25a0 88a3927a 316f691c f499b275) # the oldest first
prefix=$(mktemp -d)
trap 'rm -rf "$prefix" "$prefix.log"' EXIT
passed=0 failed=0
report() { # report CODE TEXT
    if [ "$1" -eq 0 ]; then passed=$((passed + 1)); else failed=$((failed + 1)); echo "FAILED $2"; fi
}

check_install() {
    (umask 077 && make --no-print-directory install PREFIX="$prefix") > "$prefix.log" 2>&1 ||
        tail -n 20 "$prefix.log"
    [ -x "$prefix/bin/adminctl" ] && [ -f "$prefix/etc/railgun/logd.conf" ]
    report $? "make install PREFIX=..."
    wrong=$(find "$prefix"/* -path "$prefix/etc/railgun/*.conf" \( -perm /o=rwx -print -o -true \) \
        -o ! -perm -o=r -print)
    [ -z "$wrong" ]
    report $? "everybody may read all installed files but the configuration; wrong are: $wrong"
    (cd "$prefix/share" && [ -s man/man1/adminctl.1 ] && [ -s man/man8/logd.8 ] &&
        [ -s bash-completion/completions/adminctl ] && [ -s zsh/site-functions/_adminctl ])
    report $? "manual pages and completion are installed"
    ! grep -l '^ProcSubset=pid' "$prefix"/lib/systemd/system/railgun-{logd,raftd}@.service
    report $? "logd and raftd may read the machine's boot ID as services"
    # shellcheck disable=SC2046 # several words
    PKG_CONFIG_PATH=$prefix/lib/pkgconfig && export PKG_CONFIG_PATH &&
        cc -std=c17 -D_GNU_SOURCE examples/producer.c -o "$prefix/producer" \
            $(pkg-config --cflags --libs railgun)
    report $? "an example against the installed library"
    manual=$prefix/share/doc/railgun
    python3 -B tests/docs/snippets.py "$prefix" "$manual/README.md" "$manual"/docs/use/*.md "$manual"/docs/reference/*-details.md
    report $? "the C blocks of the manual compile, and the README's program works"
    python3 -B tests/lint/links.py "$manual"
    report $? "the links of the installed pages work"
    [ -f "$(sed -n 's/^Documentation=file://p' "$prefix/lib/systemd/system/railgun.target")" ]
    report $? "the page that the units name is installed"
}

check_uninstall() {
    # Without sbin in PATH, as after `su`.
    PATH=${PATH//sbin/none} make --no-print-directory uninstall PREFIX="$prefix" > /dev/null &&
        rm "$prefix/producer" &&
        left=$(cd "$prefix" && find . ! -type d ! -path './etc/*') && [ -z "$left" ]
    report $? "make uninstall leaves: ${left:-}"
}

check_release() {
    "tests/compat/$1/check.sh" "$prefix/bin" "$prefix" | tee "$prefix.log" |
        sed -u "s/^[0-9]* passed, /release $1: &/"
    if [[ $(tail -n 1 "$prefix.log") =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed$ ]]; then
        passed=$((passed + BASH_REMATCH[1])) failed=$((failed + BASH_REMATCH[2]))
    else
        report 1 "the check of $1 did not finish"
    fi
}

case ${1:-} in
'')
    check_install
    for release in "${releases[@]}"; do check_release "$release"; done
    check_uninstall
    ;;
build)
    tests/compat/lib/build.sh "${releases[-1]}"
    report $? "the programs of ${releases[-1]} cannot be built"
    ;;
install)
    check_install
    check_uninstall
    ;;
*)
    if [ ! -f "tests/compat/$1/check.sh" ]; then
        echo "the parts are: build install ${releases[*]}" >&2
        exit 2
    fi
    ln -s "$PWD"/build/release/{bin,lib} "$prefix"
    install -D client/railgun.h "$prefix/include/railgun.h"
    check_release "$1"
    ;;
esac
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
