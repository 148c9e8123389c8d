# shellcheck shell=bash
# replace: /mnt/a -> a
# replace: /mnt/b -> b
# replace: /mnt/c -> c
# replace: --machine NAME -> --machine 1

# finally
[ "$(adminctl node ls | grep -c ' up ')" = 3 ]
