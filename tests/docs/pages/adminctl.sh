# shellcheck shell=bash
# adminctl: the measurements only have to work, so they are small.

# replace: 1000000 -> 1000
# text: queue info
# text: queue purge
# text: queue delete
# replace: 10000 -> 100
