#!/bin/bash
# check: does a build of Railgun still serve those who run a cluster of f499b275, and can they
# upgrade it and go back? Without arguments, it prints its usage.
# shellcheck source=tests/compat/lib/release.sh
. "$(dirname "$0")/../lib/release.sh"
