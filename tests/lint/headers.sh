#!/bin/sh
# headers: check that each header compiles alone, and that its guard is named after its path.
# Usage: headers.sh GENERATED_DIR [ROOT]
set -eu
gen=$1
cd "${2:-.}"
bad=0
python=$("$(command -v /usr/bin/python3 || echo python3)" -c 'import sysconfig; print(sysconfig.get_path("include"))')
for header in $(git ls-files '*.h' 2> /dev/null || find . -name '*.h' | sed 's|^\./||'); do
    case $header in tests/lint/bad/*) [ -n "${2:-}" ] || continue ;; esac
    guard=$(echo "$header" | tr 'a-z/.-' 'A-Z___')
    [ "$header" = client/railgun.h ] && guard=RAILGUN_H
    if ! grep -q "^#ifndef $guard\$" "$header"; then
        echo "$header: the guard should be $guard"; bad=1
    fi
    # The build has shown it for a header that its source includes first.
    [ "$(grep -m 1 '^#' "${header%.h}.c" 2> /dev/null)" != "#include \"$header\"" ] || continue
    if ! echo "#include \"$header\"" | gcc -std=c2x -D_GNU_SOURCE -I. -I"$gen" -isystem "$python" -Wall -Wextra -Werror -fsyntax-only -x c -; then
        echo "$header: does not compile alone"; bad=1
    fi
done
# Programs in C++ use the library, too.
[ ! -e client/railgun.h ] || clang++ -std=c++11 -Wall -Wextra -pedantic -Werror -fsyntax-only -x c++ - << 'PROGRAM' || bad=1
#include "client/railgun.h"
int publish(rg_client *client, const rg_message *messages, size_t count, bool is_new)
{
    rg_expect expect{};
    expect.what = is_new ? RG_EXPECT_NO_RECORDS : rg_expect::RG_EXPECT_STREAM_EXISTS;
    return rg_publish_batch(client, "orders", messages, count, &expect, nullptr);
}
PROGRAM
exit $bad
