#!/bin/sh
# Starts ../libexec/@name@, or says why this system cannot.
refuse() {
    echo "@name@: $*" >&2
    exit 1
}
rg_script=$0
[ ! -L "$0" ] || rg_script=$(command -p readlink -f -- "$0")
rg_program=${rg_script%"${rg_script##*/}"}../libexec/@name@
[ -e "$rg_program" ] ||
    refuse "$rg_program is missing. Keep the folder whole, and link to this script instead of copying it"

rg_libc=$(getconf GNU_LIBC_VERSION 2> /dev/null)
case $rg_libc in
"glibc 2.3"[4-9]* | "glibc 2."[4-9][0-9]*) [ -e @loader@ ] ;;
*) false ;;
esac || "$rg_program" --version > /dev/null 2>&1 || {
    [ "$(uname -s) $(uname -m)" = "Linux @machine@" ] ||
        refuse "this is built for Linux @machine@, not for $(uname -sm)." \
            "Use the build for this machine, or the container image"
    refuse "this needs glibc 2.34 or later, but the system has ${rg_libc:-another C library}." \
        "Use the container image, or at least Debian 12, Ubuntu 22.04 or RHEL 9"
}
exec "$rg_program" "$@"
