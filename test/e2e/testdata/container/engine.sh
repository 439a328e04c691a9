#!/bin/sh
# Usage: engine.sh dockerd|podman DIR NAME
# Runs a container engine with the socket DIR/sock and the cgroup NAME. TestContainers starts this script in new mount,
# cgroup and PID namespaces. Each line of input alternately kills and starts the engine.
set -eu
[ $$ = 1 ] || { echo "engine.sh must run in its own namespaces" >&2; exit 1; }
program=$1 dir=$2 name=$3

controllers=$(cut -d: -f2 /proc/self/cgroup)
if [ -z "$controllers" ]; then
  mount -t cgroup2 none /sys/fs/cgroup
else
  mount -t tmpfs none /sys/fs/cgroup
  for c in $controllers; do
    mkdir "/sys/fs/cgroup/${c#name=}"
    case $c in name=*) options=none,$c ;; *) options=$c ;; esac
    mount -t cgroup -o "$options" none "/sys/fs/cgroup/${c#name=}"
  done
fi
for private in /run /opt /var/lib /dev/shm /etc; do
  mount -n -t tmpfs none $private
done
echo root:x:0:0::/:/bin/sh >/etc/passwd
echo root:x:0: >/etc/group
touch /etc/hosts /etc/resolv.conf
mkdir /etc/containers
echo '{"default":[{"type":"insecureAcceptAnything"}]}' >/etc/containers/policy.json
printf '[engine]\ncgroup_manager="cgroupfs"\nevents_logger="file"\nruntime="runc"\n[containers]\ndefault_ulimits=[]\ncgroups="no-conmon"\n' >/etc/containers/containers.conf

while :; do
  rm -f "$dir/sock" "$dir/pid"
  if [ "$program" = podman ]; then
    podman --root "$dir/data" --runroot "$dir/run" --storage-driver vfs system service --time 0 "unix://$dir/sock" &
  else
    dockerd -H "unix://$dir/sock" --data-root "$dir/data" --exec-root "$dir/run" --pidfile "$dir/pid" --storage-driver vfs --group root \
      --iptables=false --ip-masq=false --ip-forward=false --cgroup-parent "$name" --bip 10.78.0.1/24 --live-restore --log-level warn &
  fi
  read -r _ || break
  kill -9 $!
  wait $! || true
  read -r _ || break
done
find /sys/fs/cgroup -depth -type d -path "*/$name*" -exec rmdir {} + || true
