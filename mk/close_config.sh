#!/bin/sh
# close_config.sh FOLDER SYSUSERS_FILE: closes the installed configuration to other accounts, because
# it can hold secrets. If root installs, the services read it through the group railgun.
set -eu
if [ "$(id -u)" -eq 0 ]; then
    if [ "$1" = /etc/railgun ] && command -v systemd-sysusers > /dev/null; then
        systemd-sysusers "$2"
    fi
    if getent group railgun > /dev/null; then
        # The daemons may have read an open file only as "others", whichever group it has.
        find "$1" -maxdepth 1 -name '*.conf' -type f \( -group 0 -o -perm /o=r \) \
            -exec chgrp railgun {} + -exec chmod g=r {} +
    else
        echo "Only root can read $1/*.conf. Give these files the group that runs the node."
    fi
fi
find "$1" -maxdepth 1 -name '*.conf' -type f -perm /o=rwx -exec chmod o= {} +
