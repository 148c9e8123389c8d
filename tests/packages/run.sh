#!/bin/bash
# run: installs the packages of build/deb in a small Debian that systemd has booted, and uses, upgrades, removes and
# purges them there. Ends with "N passed, N failed". Skipped where no Debian can be made or booted.
# The root file system is kept in ROOT (/var/tmp/railgun-packages) for the next run.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
root=${ROOT:-/var/tmp/railgun-packages}
# shellcheck source=/dev/null
. /etc/os-release
name=railgun-packages-$$
passed=0 failed=0 booted=
skip() { echo "skipped: $1"; echo "0 passed, 0 failed"; exit 0; }

[ "$(id -u)" = 0 ] || skip "needs root"
[ "${ID:-}" = debian ] || skip "needs Debian"
sh tests/lib/deps.sh packages || skip "no packages"
depends=$(for deb in build/deb/*.deb; do dpkg-deb -f "$deb" Depends; done | tr ',' '\n' |
    sed 's/|.*//; s/(.*//; s/ //g' | grep -vE '^(railgun|librailgun.*|libprotobuf-c-dev|libssl-dev)?$' | sort -u | paste -sd,)
if [ "$(cat "$root/ready" 2> /dev/null)" != "$depends" ]; then
    rm -rf "$root"
    mmdebstrap --variant=minbase --include="systemd,systemd-sysv,dbus,procps,$depends" "$VERSION_CODENAME" "$root" \
        > "$root.log" 2>&1 || { tail -n 3 "$root.log"; skip "mmdebstrap cannot make a Debian here"; }
    rm -f "$root/etc/hostname"
    echo "$depends" > "$root/ready"
fi

# Its own control group: systemd in the container may not see that of another one.
(
    for tree in /sys/fs/cgroup/unified /sys/fs/cgroup/systemd; do
        [ ! -d $tree ] || { mkdir -p "$tree/$name" && echo "$BASHPID" > "$tree/$name/cgroup.procs"; }
    done 2> /dev/null
    exec systemd-nspawn -q -D "$root" --volatile=overlay --boot --register=no --keep-unit --machine="$name" \
        --private-network --bind-ro="$PWD/build/deb:/deb" < /dev/null > "$root.log" 2>&1
) &
nspawn=$!
# shellcheck disable=SC2329 # called by the trap
stop() {
    [ -z "$booted" ] || kill -RTMIN+4 "$booted" 2> /dev/null
    for _ in $(seq 100); do kill -0 $nspawn 2> /dev/null || break; sleep 0.1; done
    kill -9 $nspawn 2> /dev/null
    wait $nspawn 2> /dev/null
    ip netns delete "$name" 2> /dev/null
    rmdir /sys/fs/cgroup/{unified,systemd}/"$name" 2> /dev/null
}
trap stop EXIT
inside() { nsenter -t "$booted" -m -p -u -i -n -C -- env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 sh -c "$1"; }
is_up() { inside 'systemctl is-system-running | grep -qE "running|degraded"' 2> /dev/null; }
for _ in $(seq 300); do
    booted=$(pgrep -P $nspawn | head -n 1)
    [ -n "$booted" ] && is_up && break
    kill -0 $nspawn 2> /dev/null || break
    sleep 0.2
done
if ! { [ -n "$booted" ] && is_up; }; then
    tail -n 3 "$root.log"
    skip "systemd does not boot in a container here"
fi

try() { # try TEXT COMMANDS: run the commands inside; they must succeed
    local out
    if out=$(inside "set -e; $2" 2>&1); then passed=$((passed + 1)); else
        failed=$((failed + 1))
        printf 'FAILED %s\n%s\n' "$1" "$(echo "$out" | tail -n 20)"
        inside "journalctl -b --no-pager -n 20 -p notice"
    fi
}
# shellcheck disable=SC2016 # expanded inside the container
wait_for='for i in $(seq 300); do adminctl status > /dev/null 2>&1 && break; sleep 0.1; done; adminctl status;'
units='railgun-raftd@0 railgun-tierd@0 railgun-logd@0 railgun-routerd@0 railgun-frontd@0 railgun-pushd@0'

try "installing starts a node that needs no configuration" \
    "dpkg -i /deb/railgun_*.deb; $wait_for adminctl stream ensure orders; adminctl pub orders apple
     adminctl --version | grep -qF \"\$(dpkg-query -W -f '\${Version}' railgun)\"
     adminctl read orders | grep -qx apple"
try "another account can read neither the configuration nor the streams, until it is in the group" \
    "test \"\$(stat -c '%a %U:%G' /etc/railgun/*.conf | sort -u)\" = '640 root:railgun'
     useradd ann; runuser -u ann -- adminctl read orders 2>&1 | grep 'needs a token'
     usermod -aG railgun ann; runuser -u ann -- adminctl read orders | grep -qx apple; userdel ann"
try "the page that the units name is installed" \
    "test -f \$(systemctl show -P Documentation railgun.target | sed s/^file://)"
try "the node starts at boot, and its daemons do not run as root" \
    "systemctl is-enabled railgun.target; for unit in $units; do systemctl is-active \$unit; done;
     ! ps -o user= -C logd,frontd,routerd,raftd | grep -qv railgun"
try "frontd sees neither the folder nor the memory of raftd" \
    "test \$(stat -c %U /proc/\$(pgrep -x raftd)/mem) = root
     test \$(nsenter -t \$(pgrep -x frontd) -m stat -c %a /var/lib/railgun/raftd) = 0"
try "killed daemons start again" \
    "for unit in $units; do systemctl kill -s KILL \$unit; done; sleep 1; $wait_for adminctl read orders | grep -qx apple"
try "daemons start in any order, and reload" \
    "systemctl stop railgun.target; systemctl start railgun-frontd@0 & sleep 0.5; systemctl start railgun-logd@0 & sleep 0.5
     systemctl start railgun.target; wait; $wait_for systemctl reload $units; adminctl pub orders pear"
try "a daemon that hangs starts again" \
    "unit=/run/systemd/system/railgun-logd@0.service.d; mkdir -p \$unit
     printf '[Service]\\nWatchdogSec=5\\n' > \$unit/test.conf; systemctl daemon-reload
     systemctl restart railgun-logd@0; $wait_for old=\$(pgrep -x logd); kill -STOP \$old
     for i in \$(seq 300); do test \"\$(systemctl show -P NRestarts railgun-logd@0)\" != 0 && break; sleep 0.1; done
     rm -r \$unit; systemctl daemon-reload; $wait_for test \"\$(pgrep -x logd)\" != \"\$old\"
     adminctl read orders | grep -qx apple"
try "the gateway is off until it is enabled" \
    "test \$(systemctl is-active railgun-gateway) = inactive
     sed -i '/^listen = /,/^}/ { s/^\( *address = \).*/\1\"0.0.0.0\";/; s/^\( *advertise = \).*/\1\"198.51.100.1\";/; }' \
         /etc/railgun/frontd.conf
     mkdir /etc/systemd/system/railgun-gateway.service.d
     printf '[Service]\nEnvironment=RAILGUN_FRONTD_AMQP_ENABLED=true\n' > /etc/systemd/system/railgun-gateway.service.d/amqp.conf
     systemctl daemon-reload
     systemctl restart railgun.target; systemctl enable --now railgun-gateway; $wait_for adminctl status | grep 'frontd-15 *ready'"
ip netns add "$name" && ip -n "$name" link add far type veth peer name near netns "$booted" &&
    ip -n "$name" address add 198.51.100.2/24 dev far && ip -n "$name" link set far up &&
    ip -n "$name" link set lo up &&
    nsenter -t "$booted" -n sh -c 'ip address add 198.51.100.1/24 dev near && ip link set near up'
login=$(inside "adminctl user add shop --role write,consume,admin" 2> /dev/null)
if inside "adminctl cert ca" | ip netns exec "$name" bash tests/pods/clients.sh "$login" 198.51.100.1 198.51.100.1:9092; then
    passed=$((passed + 1)); else failed=$((failed + 1)) && echo "FAILED NATS, Kafka and AMQP clients on another machine"
fi
try "the node needs no library for Kafka or NATS, and a mirror names the package that it lacks" \
    "test -z \"\$(dpkg-query -W -f '\${Depends}' railgun | grep -E 'rdkafka|libnats')\"
     adminctl mirror ensure old --from nats://127.0.0.1:4222 --streams none 2>&1 | grep railgun-copier-nats
     adminctl mirror delete old --yes old"
try "all three copiers run under systemd, and reach their source" \
    "dpkg -i /deb/railgun-copier-*.deb
     test ! -e /usr/lib/railgun/librdkafka.so.1; dpkg -i /deb/bundled/copier.deb
     ldd /usr/bin/railgun-copier-kafka | grep lib/railgun/librdkafka
     for from in railgun://127.0.0.1:7470 kafka://127.0.0.1:9092 nats://127.0.0.1:4222; do
         adminctl mirror ensure old --from \$from --streams none; adminctl mirror delete old --yes old
     done"
try "an upgrade keeps a bundled librdkafka while the system's is too old" \
    "dpkg -i /deb/railgun-copier-kafka_*.deb
     dpkg --compare-versions \$(dpkg-query -W -f '\${Version}' librdkafka1) ge 2.8 ||
         ldd /usr/bin/railgun-copier-kafka | grep lib/railgun/kept/librdkafka
     dpkg -P railgun-copier-kafka railgun-copier-nats; test ! -e /usr/lib/railgun/kept"
try "a killed gateway starts again" \
    "systemctl kill -s KILL railgun-gateway; sleep 1; $wait_for adminctl status | grep 'frontd-15 *ready'"
try "an upgrade keeps data and changed configuration, and runs the node again" \
    "echo '# mine' >> /etc/railgun/logd.conf; old=\$(pgrep -x logd); dpkg -i /deb/railgun_*.deb
     $wait_for test \"\$(pgrep -x logd)\" != \"\$old\"; grep -q mine /etc/railgun/logd.conf
     test \"\$(adminctl read orders | wc -l)\" = 2"
try "the gateway runs after the upgrade, and the node is healthy when it is turned off" \
    "systemctl start railgun.target; systemctl is-active railgun-gateway; systemctl disable --now railgun-gateway
     adminctl cluster status --wait; ! adminctl status | grep frontd-15"
ip netns delete "$name"
nsenter -t "$booted" -n sh -c 'ip link add net0 type veth peer name net1 && ip link set net1 up &&
    ip address add 192.0.2.7/24 dev net0 && ip link set net0 up'
try "a node that others can join tells them the address of its network interface" \
    "adminctl cluster token > /dev/null; adminctl cluster status | grep -qF 192.0.2.7"
try "further disks get nodes, with the units and edits of the first" \
    "mkdir /srv/b /srv/c /mnt/b /mnt/c /etc/systemd/system/railgun-logd@.service.d
     cd /etc/systemd/system; mkdir railgun-17500-logd@0.service.d
     printf '[Service]\\nTasksMax=99\\nNice=1\\nEnvironment=\\n' > railgun-logd@.service.d/test.conf
     printf '[Service]\\nNice=2\\n' > railgun-17500-logd@0.service.d/test.conf
     systemctl cat railgun-tierd@0 > /tmp/unit; mv /tmp/unit railgun-tierd@0.service
     printf '[Unit]\\nRequiresMountsFor=/var/lib/railgun/x /srv/store\\n' >> railgun-tierd@0.service
     adminctl up --systemd --disk /home/b 2>&1 | grep 'cannot see'; test ! -e /home/b
     echo '/srv/b /mnt/b none bind,nofail' >> /etc/fstab; systemctl enable --now railgun-gateway
     adminctl up --systemd --disk /mnt/b 2>&1 | grep 'no disk is mounted'
     systemctl start mnt-b.mount; mount --bind /srv/c /mnt/c
     adminctl up --systemd --disk /mnt/b --disk /mnt/c; adminctl cluster status --wait
     adminctl status | grep '/mnt/b .*running .*:17000 .*:17001'
     test \$(systemctl show -P TasksMax railgun-17500-logd@0) = 99
     test \$(systemctl show -P Nice railgun-17500-logd@0) = 2
     systemctl show -P Environment railgun-logd@0 | grep RAILGUN_DISK
     systemctl show -P RequiresMountsFor railgun-17500-tierd@0 | grep /srv/store | grep -v /var/lib
     test -z \"\$(find /mnt/b ! -user railgun)\""
try "a daemon of a further node restarts alone" \
    "old=\$(cat /mnt/b/run/raftd-0.lock /run/railgun/logd-0.lock); systemctl kill -s KILL railgun-17000-logd@0
     sleep 1; adminctl cluster status --wait; test \$(systemctl show -P NRestarts railgun-17000-logd@0) = 1
     test \"\$old\" = \"\$(cat /mnt/b/run/raftd-0.lock /run/railgun/logd-0.lock)\""
try "a disk in fstab is mounted first; without another one, the other nodes start" \
    "systemctl stop 'railgun*'; umount /mnt/b /mnt/c; chown railgun /mnt/c; systemctl start railgun.target
     systemctl is-active railgun-17000-logd@0 railgun-logd@0 railgun-17500-logd@0 | xargs | grep -x 'active active inactive'
     adminctl status 2>&1 | grep '/mnt/c is empty'; test -z \"\$(ls -A /mnt/c)\""
try "a daemon refuses the disk of another node" \
    "mount --bind /srv/b /mnt/c; systemctl start railgun-17500-logd@0 && exit 1
     journalctl --sync; journalctl -t logd | grep 'disks may be swapped'; umount /mnt/c"
try "a disk is replaced, and forgotten after its node was removed" \
    "mkdir /srv/new; mount --bind /srv/new /mnt/c; adminctl node remove 3
     adminctl up --systemd --replace-disk /mnt/c; adminctl cluster status --wait; adminctl node remove 4
     adminctl up --systemd --forget-disk /mnt/c; test \$(pgrep -cx logd) = 2"
try "removing stops the node and keeps the data" \
    "dpkg -r railgun; timeout 30 sh -c 'while pgrep -x logd; do sleep 0.1; done'; test -d /var/lib/railgun/logd"
try "after installing again, everything is there" \
    "dpkg -i /deb/railgun_*.deb; $wait_for test \"\$(adminctl read orders | wc -l)\" = 2"
try "purging without an answer keeps the data" \
    "DEBIAN_FRONTEND=noninteractive dpkg -P railgun; test -d /var/lib/railgun/logd; test \$(ls /etc/railgun) = disks"
try "purging deletes the data if told so" \
    "dpkg -i /deb/railgun_*.deb; echo 'railgun railgun/delete_data boolean true' | debconf-set-selections
     DEBIAN_FRONTEND=noninteractive dpkg -P railgun; test ! -e /var/lib/railgun; test ! -e /etc/railgun"
try "the library installs and is found" \
    "dpkg -i /deb/librailgun0_*.deb; ldconfig -p | grep -q librailgun.so.0; dpkg -r librailgun0"
unpacked=$(mktemp -d)
for package in railgun librailgun-dev; do
    dpkg-deb -x build/deb/"$package"_*.deb "$unpacked"
    if python3 -B tests/lint/links.py "$unpacked/usr/share/doc/$package"; then passed=$((passed + 1)); else
        failed=$((failed + 1))
        echo "FAILED the links of the pages in $package work"
    fi
done
rm -r "$unpacked"
! lintian --fail-on error build/deb/*.changes 2> /dev/null | grep '^E:'
if [ "${PIPESTATUS[0]}" -eq 0 ]; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
