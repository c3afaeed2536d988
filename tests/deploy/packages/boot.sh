#!/bin/sh
# Starts systemd on a copy of this machine's root file system, with no services except the journal. `machine.py` runs
# this in new namespaces. All changes are in memory, and vanish with them.
set -eu
[ $$ -eq 1 ] || { echo "this has to be the first process of its namespaces" >&2; exit 2; }

mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir upper scratch merged
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=scratch merged
cd merged

for folder in dev run tmp etc/systemd/system usr/lib/systemd/system usr/lib/systemd/system-generators; do
    mount -t tmpfs -o mode=0755 tmpfs "$folder"
done
chmod 1777 tmp
for device in null zero full random urandom tty; do
    cp -a "/dev/$device" dev/
done
ln -s pts/ptmx dev/ptmx
# systemd reports there why it cannot start.
touch dev/console
mount --bind "$2" dev/console
# Kernel settings are shared with the real machine.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup

units=usr/lib/systemd/system
cp /$units/systemd-journald.service /$units/systemd-journald.socket $units
for target in sysinit basic network-online multi-user; do
    echo "[Unit]" >$units/$target.target
done
echo "Wants=systemd-journald.service" >>$units/sysinit.target
echo "Wants=sysinit.target" >>$units/multi-user.target

mkdir old
pivot_root . old
cd /
umount --lazy /old
mkdir -p /run/systemd/journald.conf.d
printf '[Journal]\nReadKMsg=no\n' >/run/systemd/journald.conf.d/container.conf
# Container images forbid packages to start services. That would hide a package that does.
rm -f /usr/sbin/policy-rc.d
exec setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio \
    env -i container=klamm-tests /lib/systemd/systemd --unit=multi-user.target
