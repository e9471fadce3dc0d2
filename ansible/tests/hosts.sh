# Hosts 1 to 4 at one bridge. The steps of a suite source this, in namespaces of their own.
# Their arguments are the programs, Debian's files, a folder to work in, and control groups for the hosts.
# shellcheck shell=bash

binaries=$1 debian=$2 work=$3
shift 3
cgroups=("$@")
# shellcheck source=.ci/tally.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../.ci/tally.sh"

end_of_short_form() { [ -z "$SHORT" ] || { summary; exit; }; }

# Fast, for packages that live for minutes.
export DPKG_DEB_COMPRESSOR_TYPE=gzip DPKG_DEB_COMPRESSOR_LEVEL=1

address() { echo "10.20.0.1$1"; }

# Puts small copies of the programs into $work/release.
strip_programs() {
  local name
  mkdir "$work/release"
  for name in thalwegd thalweg thalweg-bench; do strip -o "$work/release/$name" "$binaries/$name"; done
}

make_network() {
  mount --make-rprivate /
  # What programs leave in /run is for here alone.
  mount -t tmpfs tmpfs /run
  ip link set lo up
  ip link add bridge type bridge
  ip address add 10.20.0.1/24 dev bridge
  ip link set bridge up
  ssh-keygen -q -t ed25519 -N '' -f "$work/key"
}

# make_host HOST [COMMAND]: boots a host. COMMAND first gets its root directory, to change it.
make_host() {
  local host=$1 root=$work/host-$1 cgroup
  ip netns add "host-$host"
  ip link add "host-$host" type veth peer name eth0 netns "host-$host"
  ip link set "host-$host" master bridge up
  ip -n "host-$host" address add "$(address "$host")/24" dev eth0
  ip -n "host-$host" link set eth0 up
  ip -n "host-$host" link set lo up
  mkdir -p "$root"/{upper,work,root,drive,vault}
  mount -t overlay overlay -o "lowerdir=$debian,upperdir=$root/upper,workdir=$root/work" "$root/root"
  echo "broker-$host" > "$root/root/etc/hostname"
  echo "127.0.1.1 broker-$host" >> "$root/root/etc/hosts"
  rm -f "$root/root/etc/machine-id"
  touch "$root/root/etc/machine-id"
  cp "$(dirname "${BASH_SOURCE[0]}")/sitecustomize.py" "$root"/root/etc/python3.*/
  chroot "$root/root" useradd --create-home deploy
  install -D --mode 0644 "$work/key.pub" "$root/root/home/deploy/.ssh/authorized_keys"
  echo 'deploy ALL=(ALL) NOPASSWD: ALL' > "$root/root/etc/sudoers.d/deploy"
  [ $# -lt 2 ] || "$2" "$root/root"
  (
    # Each host has control groups of its own, into which systemd-nspawn puts itself and what it boots.
    for cgroup in "${cgroups[@]}"; do
      mkdir "$cgroup/host-$host"
      echo 0 > "$cgroup/host-$host/cgroup.procs"
    done
    exec systemd-nspawn --quiet --register=no --keep-unit --machine="broker-$host" --directory="$root/root" \
      --network-namespace-path="/run/netns/host-$host" --bind="$root/drive:/var/lib/thalweg" --bind="$root/drive:/home/drive" \
      --bind="$root/vault:/srv/vault" --resolv-conf=off --timezone=off --console=pipe --boot < /dev/null > "$root/console" 2>&1
  ) &
  echo $! > "$root/pid"
}

# Runs a command on host $1.
on() {
  local host=$1
  shift
  nsenter --target "$(pgrep --parent "$(< "$work/host-$host/pid")" | head -1)" --all -- "$@"
}

# ask_http HOST URL [TEXT]: the status and the body of a request from that host. With a schema or a record, it is a POST.
ask_http() { on "$1" python3 - "${@:2}" < "$(dirname "${BASH_SOURCE[0]}")/ask.py"; }

# Takes the power from host $1: nothing of it answers any more.
kill_host() {
  ip link set "host-$1" down
  kill -KILL "$(pgrep --parent "$(< "$work/host-$1/pid")" | head -1)"
}

await_host() {
  for _ in {1..300}; do
    if on "$1" systemctl is-active --quiet ssh.service 2> /dev/null; then return; fi
    sleep 0.1
  done
  tail -20 "$work/host-$1/console"
  fail "host $1 did not boot within 30 s"
}
