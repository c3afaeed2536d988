#!/usr/bin/env bash
# The first process of a host: makes SYSTEM its root, prints "ready", and ends with its standard input.
set -euo pipefail
system=$1 folder=$2 shared=$3
# Outside new namespaces, this would change the real machine.
[[ $$ == 1 ]]

mount_devices() {
    local device
    mount -n -t tmpfs -o mode=755 tmpfs dev
    for device in null zero full random urandom tty; do
        touch dev/$device && mount -n --bind /dev/$device dev/$device
    done
    mkdir dev/pts dev/shm
    mount -n -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
    ln -s pts/ptmx dev/ptmx
    ln -s /proc/self/fd dev/fd
}

# The kernel's settings are shared with the real machine, so only those of the network can be written.
mount_kernel() {
    mount -n -t proc proc proc
    mount -n --bind proc/sys/net proc/sys/net
    mount -n --rbind proc/sys proc/sys
    mount -n -o remount,bind,ro proc/sys
    mount -n -t sysfs -o ro sysfs sys
}

mount_cgroups() {
    local controllers
    mount -n -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
    while IFS=: read -r _ controllers _; do
        [[ -n $controllers ]] || continue
        mkdir "sys/fs/cgroup/${controllers#name=}"
        mount -n -t cgroup -o "${controllers/#name=/none,name=}" cgroup "sys/fs/cgroup/${controllers#name=}"
    done </proc/self/cgroup
}

ip link set lo up
mkdir -p "$folder"/{root,tmp,var/{lib,log,tmp}}
ln -sfn /run "$folder/var/run"
cp -a "$system/etc" "$folder/"
echo "nameserver 127.0.0.1" >"$folder/etc/resolv.conf"
echo "127.0.0.1 localhost" >"$folder/etc/hosts"
mount -n --bind "$system" "$folder/root"
cd "$folder/root"
for own in etc var tmp; do mount -n --bind "$folder/$own" $own; done
# The shared folder has the same path inside.
mkdir -p ".$shared"
mount -n --bind "$shared" ".$shared"
mount -n -t tmpfs -o mode=755 tmpfs run
mount_devices
mount_kernel
mount_cgroups
pivot_root . run
cd /
/usr/bin/umount -n --lazy /run
/usr/bin/mount -n --make-rshared /
echo ready
exec /usr/bin/catatonit -- /usr/bin/cat
