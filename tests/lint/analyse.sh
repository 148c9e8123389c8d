#!/bin/sh
# analyse: check one file with clang-tidy and cppcheck, unless CACHE_DIR shows that it has passed
# with the same headers. The build's .d file lists them; without one, the file is always checked.
# With UNRELEASED=1, as in CI, only clang-tidy runs.
# Usage: analyse.sh CACHE_DIR BUILD_DIR GENERATED_DIR FILE [COMPILER_OPTION...]
set -u
cache=$1 gen=$3 file=$4 needs=$2/${4%.c}.d
shift 4
# How many steps clang-tidy follows in a function; its default is 225,000.
steps=50000
[ -z "${UNRELEASED:-}" ] || steps=3000
mark=/dev/null
if [ -e "$needs" ]; then
    # shellcheck disable=SC2046 # a list of files
    sum=$({ stat -Lc "%s %Y $steps" "$(command -v clang-tidy)" "$(command -v cppcheck)"
        cat .clang-tidy "$0" "$file" $(sed -n 's/\.h:$/.h/p' "$needs"); } | sha1sum)
    mark=$cache/${sum%% *}
    [ ! -e "$mark" ] || exit 0
fi
status=0
# One file a process: clang-tidy 14 mistakes what it remembers of one file's va_list for the next.
clang-tidy --quiet "$file" -- -std=c2x -D_GNU_SOURCE '-DRAILGUN_VERSION="0"' -I. "-I$gen" "$@" \
    -Xclang -analyzer-config -Xclang max-nodes=$steps 2> /dev/null || status=1
# The style checks are off: what cppcheck 2.10 says of conditions and unread variables is mostly
# wrong for our C code. ctuuninitvar does not see that a struct was filled field by field.
[ -n "${UNRELEASED:-}" ] || cppcheck --quiet --std=c11 --error-exitcode=1 \
    --enable=warning,portability,performance \
    --suppress=missingIncludeSystem --suppress=missingInclude --suppress=unknownMacro \
    --suppress=ctuuninitvar -D__linux__ -I. "$file" || status=1
[ $status -eq 0 ] && mkdir -p "$cache" && : > "$mark"
