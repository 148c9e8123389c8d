#!/bin/bash
# check: does a build of Railgun open the data that 88a3927a has stored? Without arguments, it
# prints its usage.
# shellcheck source=tests/compat/lib/release.sh
. "$(dirname "$0")/../lib/release.sh"
