# shellcheck shell=bash
# replace: /mnt/ -> disk-
# replace: --machine NAME -> --machine 1

# finally
[ "$(adminctl node ls | grep -c ' up ')" = 3 ]
