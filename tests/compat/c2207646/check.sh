#!/bin/bash
# check: does a build of Railgun open the data that c2207646 has stored? Without arguments, it
# prints its usage.
# shellcheck source=tests/compat/lib/release.sh
. "$(dirname "$0")/../lib/release.sh"
