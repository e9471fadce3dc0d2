#!/usr/bin/env bash
# Runs the README's test command as a user, in a Debian that has only Rust, gcc and libc's headers, and again where
# io_uring is denied. Both runs must pass and skip nothing. Needs root and mmdebstrap.
set -euo pipefail
cd "$(dirname "$0")/.."
. .ci/cache.sh

debian=$THALWEG_CACHE/minimal-debian-gcc
if [ ! -d "$debian" ]; then
  rm -rf "$debian.new"
  mmdebstrap --quiet --variant=minbase --include=gcc,libc6-dev bookworm "$debian.new"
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
chroot "$root" chown --recursive tester /home/tester /opt/cargo

grep --quiet '^cargo test  *#' README.md || { echo "README.md names another test command" >&2; exit 1; }
for tool in make c++ python3 git; do
  [ ! -e "$root/usr/bin/$tool" ] || { echo "$debian is not minimal: it has $tool" >&2; exit 1; }
done

# run_tests [WRAPPER…]
run_tests() {
  printf '\n== %s (at %d s)\n' "${*:+$* }cargo test" "$SECONDS"
  "$@" chroot --userspec=tester:tester "$root" env --ignore-environment --chdir=/home/tester/thalweg HOME=/home/tester \
    CARGO_HOME=/opt/cargo CARGO_NET_OFFLINE=true PATH=/opt/rust/bin:/usr/bin cargo test 2>&1 | tee "$work/log" \
    | grep --line-buffered --extended-regexp --invert-match '^ *Compiling|^test .* ok$|^$'
  tail --lines=15 "$work/log" | grep --quiet '^No suite was skipped' || { echo 'the closing lines do not rule out skips' >&2; exit 1; }
}

run_tests
run_tests python3 .ci/without_io_uring.py
