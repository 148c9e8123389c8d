#!/bin/sh
# lint: run all static checks. Usage: lint.sh BUILD_DIR GENERATED_DIR
# Prints one line for each check, and exits with 1 if any failed. LINT_ONLY chooses a part:
#   fast     all but clang-tidy and cppcheck
#   slow     these two
#   changed  the quick checks, for the files that `git diff HEAD` shows
# With UNRELEASED=1, linters that judge a file alone get only those changed since the last release,
# clang-tidy follows fewer paths through each function, and cppcheck is left out.
set -u
build=$1 gen=$2
here=tests/lint
cache=${XDG_CACHE_HOME:-$HOME/.cache}/railgun
passed=0 failed=0
log=$(mktemp)
trap 'rm -f "$log"' EXIT
run() {
    name=$1
    shift
    if "$@" > "$log" 2>&1; then
        passed=$((passed + 1)); echo "lint: $name ok"
    else
        failed=$((failed + 1)); echo "lint: $name FAILED"; sed 's/^/    /' "$log" | head -60
    fi
}
refuses() { # run a check on its bad sample: it must fail, and for the given reason
    name=$1 reason=$2
    shift 2
    if "$@" > "$log" 2>&1; then
        failed=$((failed + 1)); echo "lint: $name did not refuse its bad sample"
    elif ! grep -q "$reason" "$log"; then
        failed=$((failed + 1)); echo "lint: $name failed on its bad sample, but not by \"$reason\""; sed 's/^/    /' "$log" | head -20
    else
        passed=$((passed + 1)); echo "lint: $name refuses its bad sample ok"
    fi
}
# The last release is the newest in tests/compat. If git knows none, all files count as changed.
release=${UNRELEASED:+$(ls tests/compat | git rev-list --ignore-missing --max-count=1 --stdin)}
chosen() { # PATTERN...
    if [ -n "$release" ]; then git diff --name-only --diff-filter=d "$release" -- "$@"; else git ls-files "$@"; fi
}
# With UNRELEASED=1, a command is not repeated if it has passed with the same files.
remembered() { # 'PATTERN...' COMMAND...
    patterns=$1
    shift
    key=$({ echo "$@"; dpkg-query -W gcc 'clang*' shellcheck node-typescript
        echo "$patterns $here" | xargs git ls-files -co --exclude-standard -- |
        xargs sha1sum; } 2>&1 | sha1sum | cut -d' ' -f1)
    [ -n "$release" ] && [ -e "$cache/passed/$key" ] && return
    "$@" && mkdir -p "$cache/passed" && : > "$cache/passed/$key"
}
with_javascript() { remembered 'sdk/js *.js *.mjs *.ts *.json *.proto common/wire/*.txt common/base/err.*' "$@"; }
# A header is analysed with its own source, or else with one that includes it.
chosen_sources() {
    for file in $(chosen '*.[ch]'); do
        ls "${file%.?}.c" 2> /dev/null || git grep -lF "#include \"$file\"" -- '*.c' ':!tests' | head -n 1
    done
}
# The files in tests/compat stay as users of an earlier release have them, so they are not checked.
sources=$(chosen '*.c' '*.h' '*.java' | grep -Ev "^($here/bad|tests/compat)/")
ours=$(git ls-files 'common/*.c' 'client/*.c' 'frontd/*.c' 'routerd/*.c' 'logd/*.c' 'raftd/*.c' 'tierd/*.c' 'pushd/*.c' 'copier/*.c' 'adminctl/*.c' 'examples/raft/*.c')
python=$(git ls-files '*.py' '*.pyi' | grep -Ev "^(tests/compat|$here/bad)/")
scripts=$(chosen '*.sh' systemd/railgun-generator | grep -Ev "^(tests/compat/.*/make|$here/bad)/")
# Large files first, so that all processors end together.
on_each_source() { echo "$ours" | xargs -r ls -S | xargs -r -P "$(nproc)" -n 1 "$@"; }
has() { command -v "$1" > /dev/null || { echo "skipped $1: it is not installed"; false; }; }
is_formatted_go() { ! gofmt -e -l "$@" 2>&1 | grep .; }
vet_go() {
    go vet ./examples/go ./bench/peers/nats ./tests/lib/judge ./tests/beside_nats ./tests/beside_rabbit &&
        go vet tests/gateways/jetstream.go && go vet tests/gateways/nats_core.go
}
is_javascript() { for file; do node --check "$file" || return 1; done; }
eslint() { sdk/js/node_modules/.bin/eslint --max-warnings 0 --global process,Buffer -c sdk/js/eslint.config.js "$@"; }
fields_are_current() { # the page comes from standard input
    awk -f common/wire/settings.awk common/wire/settings.txt docs/reference/fields.md |
        diff /dev/fd/3 - || { echo "the tables of fields are stale: run make fields"; false; }
} 3<&0
# `make dist` links with Debian 12's glibc. A newer one gives even old functions new versions.
fits_old_glibc() {
    [ "$(getconf GNU_LIBC_VERSION)" = "glibc 2.36" ] || return 0
    python3 -B mk/dist/dist_libraries.py "$build"/bin/* "$build/lib/librailgun.so"
}
stale_fields() { grep -v max_holes docs/reference/fields.md | fields_are_current; }
bad_calls() { # a folder of samples, and its files
    samples=$here/bad/$1
    shift
    for file; do
        mkdir -p "build/bad/${file%/*}" && gcc -c "$samples/$file.c" -o "build/bad/$file.o"
    done
    python3 $here/floors.py "$samples" build/bad
}
if [ "${LINT_ONLY:-}" = changed ]; then
    changed=$({ git diff --name-only --diff-filter=d HEAD; git ls-files -o --exclude-standard; } | grep -Ev "^($here/bad|tests/compat)/")
    only() { echo "$changed" | grep -E "$1"; }
    run floors python3 $here/floors.py
    run fields fields_are_current < docs/reference/fields.md
    run links python3 $here/links.py
    run present python3 -B $here/present.py
    run hints python3 -B $here/hints.py
    run chains python3 $here/chains.py
    run planted python3 tests/planted/planted.py
    run tidy sh $here/tidy.sh
    # shellcheck disable=SC2046 # lists of files
    {
        [ -z "$(only '\.([ch]|java)$')" ] || run clang-format clang-format --dry-run -Werror $(only '\.([ch]|java)$')
        [ -z "$(only '\.sh$')" ] || run shellcheck shellcheck -S warning $(only '\.sh$')
        [ -z "$(only '\.pyi?$')" ] || run ruff node $here/ruff.mjs $(only '\.pyi?$')
        [ -z "$(only '\.mjs$')" ] || run eslint eslint $(only '\.mjs$')
        [ -z "$(only '^sdk/js/')" ] || run sdk-js npm run --silent --prefix sdk/js lint
        [ -z "$(only '^frontd/http/dashboard/page/')" ] || run tsc tsc -p frontd/http/dashboard/page
    }
fi
case ${LINT_ONLY:-all} in all | fast)
    run floors python3 $here/floors.py . "$build"
    refuses floors "may not use" python3 $here/floors.py $here/bad
    refuses floors "amqp/core/borrows.h: includes" python3 $here/floors.py $here/bad
    refuses floors "low.c: calls high" bad_calls calls logd/base/low logd/stream/high
    refuses floors "call each other in a circle" bad_calls circle client/base/ping client/base/pong
    run fields fields_are_current < docs/reference/fields.md
    run links python3 $here/links.py
    run present python3 -B $here/present.py
    run hints python3 -B $here/hints.py
    run chains python3 $here/chains.py
    refuses chains "along 3 times" python3 $here/chains.py $here/bad/chain.c
    refuses links "the link missing" python3 $here/links.py $here/bad
    refuses links "has no such heading" python3 $here/links.py $here/bad
    refuses links "missing.c does not exist" python3 $here/links.py $here/bad
    refuses hints "use HINT" python3 -B $here/hints.py $here/bad/hint.c
    refuses present "level 4. belongs" python3 -B $here/present.py $here/bad/bad.md
    refuses present "0.3.0. belongs" python3 -B $here/present.py $here/bad/bad.md
    run planted python3 tests/planted/planted.py
    refuses planted "has it 0 times" sh -c "cd $here/bad && python3 ../../planted/planted.py"
    run headers remembered '*.[ch] *.proto' sh $here/headers.sh "$gen"
    refuses headers "the guard should be" sh $here/headers.sh "$PWD/$gen" $here/bad
    run symbols sh $here/symbols.sh "$build"
    run glibc fits_old_glibc
    refuses fields "are stale" stale_fields
    run causes python3 $here/causes.py
    refuses causes "decides by wording" python3 $here/causes.py $here/bad/common/base/bad.c
    run protocol python3 $here/protocol.py
    refuses protocol "lacks the frame ..Access" sh -c "grep -v Access docs/reference/protocol.md | python3 $here/protocol.py /dev/stdin"
    # shellcheck disable=SC2046 # a list of files
    run unused python3 $here/unused.py $(git ls-files '*.c' '*.h' | grep -v "^$here/bad/")
    refuses unused "'bad' is never used" python3 $here/unused.py $here/bad/common/base/bad.c
    run tidy sh $here/tidy.sh
    refuses tidy "use str_copy" sh $here/tidy.sh $here/bad
    refuses tidy "give struct outlet an ability" sh $here/tidy.sh $here/bad
    run clang-format remembered '*.[ch] *.java .clang-format' sh -c "echo \"$sources\" | xargs -r clang-format --dry-run -Werror"
    refuses clang-format "clang-formatted" clang-format --dry-run -Werror $here/bad/common/base/bad.c
    run shellcheck remembered '*.sh .ci systemd' shellcheck -x -S warning .ci/run $scripts
    refuses shellcheck SC2154 shellcheck -S warning $here/bad/bad.sh
    PATH=$PATH:$PWD/build/actionlint/bin
    if has actionlint; then
        run actionlint actionlint .github/workflows/*.yml
        refuses actionlint "is not defined" actionlint $here/bad/bad_workflow.yml
    fi
    run mypy mypy --cache-dir "$cache/mypy" --strict $python
    run mypy-compat env MYPYPATH=tests/lib:tests/gateways:sdk/python mypy --cache-dir "$cache/mypy-compat" --strict \
        tests/compat/lib/*.py tests/compat/f499b275/*.py
    refuses mypy no-untyped-def mypy --cache-dir "$cache/mypy-bad" --strict $here/bad/bad.py
    run ruff remembered '*.py *.pyi *.toml' node $here/ruff.mjs $python tests/compat/*/*.py
    refuses ruff "Undefined name" node $here/ruff.mjs $here/bad/bad.py
    # shellcheck disable=SC2046 # a list of files
    if has gofmt; then
        run gofmt is_formatted_go $(git ls-files '*.go' | grep -v "^$here/bad/")
        refuses gofmt bad.go is_formatted_go $here/bad/bad.go
    fi
    if go mod download 2> /dev/null; then
        run go-vet vet_go
        refuses go-vet self-assignment go vet $here/bad/bad.go
    else
        echo "skipped go-vet: it needs the Go version and the modules of go.mod"
    fi
    # shellcheck disable=SC2046 # a list of files
    if has node; then
        run javascript is_javascript $(chosen '*.js' | grep -v "^$here/bad/")
        refuses javascript SyntaxError is_javascript $here/bad/bad.js
    fi
    run tsc with_javascript tsc -p frontd/http/dashboard/page
    run sdk-js with_javascript npm run --silent --prefix sdk/js lint
    # shellcheck disable=SC2046 # a list of files
    run eslint with_javascript eslint $(git ls-files '*.mjs' | grep -Ev "^(sdk/js|$here/bad)/")
    refuses eslint no-undef eslint $here/bad/bad.mjs
    run tsc-gateways with_javascript npm run --silent --prefix tests/gateways check
    run tsc-receiver with_javascript npm run --silent --prefix examples/receiver check
    refuses tsc "implicitly has" tsc --allowJs --checkJs --noEmit --strict --lib es5 $here/bad/untyped.js
    ;;
esac
case ${LINT_ONLY:-all} in all | slow)
    [ -z "$release" ] || ours=$(echo "$ours" | grep -Fx "$(chosen_sources)")
    echo "analysing $(echo "$ours" | wc -w) files"
    glib=$(pkg-config --cflags-only-I glib-2.0 | xargs | sed 's/^-I//; s/ -I/:/g')
    set -- env "C_INCLUDE_PATH=$glib" sh $here/analyse.sh "$cache/analysed" "$build" "$gen"
    run analysis on_each_source "$@"
    findings="braces-around-statements NullDereference"
    [ -n "${UNRELEASED:-}" ] || findings="$findings nullPointer"
    for finding in $findings; do
        refuses analysis $finding "$@" $here/bad/common/base/bad.c -I$here/bad -include stddef.h -include stdint.h
    done
    ;;
esac
echo "lint: $passed passed, $failed failed"
[ "$failed" -eq 0 ]
