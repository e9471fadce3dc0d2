#!/usr/bin/env bash
# Runs the README's test command in a Debian that has only Rust and build-essential, as root and then as a user. Both
# runs must pass, and end by naming the suites that they skipped. Needs root and mmdebstrap.
set -euo pipefail
cd "$(dirname "$0")/.."
. .ci/cache.sh

debian=$THALWEG_CACHE/minimal-debian
if [ ! -d "$debian" ]; then
  rm -rf "$debian.new"
  mmdebstrap --quiet --variant=minbase --include=build-essential bookworm "$debian.new"
  mv "$debian.new" "$debian"
fi

# Everything below happens in namespaces of its own, so no mount or process outlives it. Its network is only loopback.
if [ "${1:-}" != --inside ]; then
  cargo fetch --quiet --locked
  mkdir -p target
  work=$(mktemp --directory "$PWD/target/minimal-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child --mount-proc bash .ci/minimal.sh --inside "$work"
  exit
fi

work=$2 root=$2/root
ip link set lo up
cp --archive "$debian" "$root"
mkdir -p "$root"/{opt/rust,opt/cargo/registry,home/tester/thalweg}
# A chroot's root must be a mount point to appear in its list of mounts.
mount --bind "$root" "$root"
mount --types proc proc "$root/proc"
mount --rbind /sys "$root/sys"
mount --rbind /dev "$root/dev"
mount --bind --read-only "$(rustc --print sysroot)" "$root/opt/rust"
# The crates' archives and their index. Cargo unpacks them itself.
cp --archive "${CARGO_HOME:-$HOME/.cargo}"/registry/{cache,index} "$root/opt/cargo/registry/"
[ ! -f "${CARGO_HOME:-$HOME/.cargo}/config.toml" ] || cp "${CARGO_HOME:-$HOME/.cargo}/config.toml" "$root/opt/cargo/"
git ls-files -z --cached --others --exclude-standard | tar --null --files-from=- --create | tar --extract --directory "$root/home/tester/thalweg"
# Debian's installer and container runtimes write this file.
echo '127.0.0.1 localhost' > "$root/etc/hosts"
chroot "$root" useradd --home-dir /home/tester tester
command=$(sed -n 's/^\(cargo test [^#]*[^# ]\).*/\1/p' README.md)

# test_as USER HOME
test_as() {
  printf '\n== %s as %s (at %d s)\n' "$command" "$1" "$SECONDS"
  chroot "$root" chown --recursive "$1" /home/tester /opt/cargo
  chroot --userspec="$1:$1" "$root" env --ignore-environment --chdir=/home/tester/thalweg "HOME=$2" CARGO_HOME=/opt/cargo \
    CARGO_NET_OFFLINE=true PATH=/opt/rust/bin:/usr/sbin:/usr/bin sh -c "$command" 2>&1 | tee "$work/log" \
    | grep --line-buffered --extended-regexp --invert-match '^ *Compiling|^test .* ok$|^$'
  for suite in netns kcat "${@:3}"; do
    tail --lines=30 "$work/log" | grep --quiet "^SKIPPED: .*[ ,]$suite\b" || { echo "the closing lines do not name $suite" >&2; exit 1; }
  done
}

test_as root /root
test_as tester /home/tester failing-drive full-disk
