#!/usr/bin/env bash
# Builds Thalweg's packages into target/packages.
#
#   packaging/build.sh deb        needs dpkg-dev; the package runs on this release of Debian or Ubuntu, and later ones
#   packaging/build.sh archive    needs musl-tools; static programs for any Linux, and for the Containerfile
#
# Two more arguments pack programs that are already built: packaging/build.sh KIND PROGRAMS OUT
# PACKAGE_REVISION is the Debian revision, 1 by default. CA_BUNDLE names other root certificates for the archive.
# THALWEG_PGO=on fails if train.sh yields no profile for the compiler, and auto, the default, goes on without one. off halves the time.
set -euo pipefail

die() { echo "$*" >&2; exit 1; }
need() { command -v "$1" > /dev/null || die "$1 is missing: apt install $2"; }

kind=${1:-}
[[ $kind =~ ^(deb|archive)$ && ($# -eq 1 || $# -eq 3) ]] || die "usage: $0 deb|archive [PROGRAMS OUT]"
here=$(realpath "$(dirname "$0")")
target=${CARGO_TARGET_DIR:-$here/../target}
programs=${2:-} out=${3:-$target/packages}
names=(thalwegd thalweg thalweg-bench)
pgo=${THALWEG_PGO:-auto}
[[ $pgo =~ ^(auto|on|off)$ ]] || die "THALWEG_PGO is $pgo: choose auto, on or off"
need strip binutils
[ "$kind" != deb ] || need dpkg-shlibdeps dpkg-dev

# use_profile TRIPLE
use_profile() {
  if [[ $work != *' '* ]] && "$here/train.sh" "$work/loads.profdata" "$target" "$1"; then
    # Without the last flag, each function would get a warning that its profile has no values.
    export RUSTFLAGS="${RUSTFLAGS:-} -Cprofile-use=$work/loads.profdata -Cllvm-args=-disable-vp"
    return
  fi
  echo "warning: the build has no profile, because the training has failed or TMPDIR has a space" >&2
  [ "$pgo" != on ] || die "THALWEG_PGO=on demands a profile"
}

build() {
  local triple
  triple=$(rustc --print host-tuple)
  if [ "$kind" = archive ]; then
    # A static glibc loads the host's own name-service modules, and can crash in them.
    need musl-gcc musl-tools
    triple=$(uname -m)-unknown-linux-musl
    rustup target add "$triple"
  fi
  [ "$pgo" = off ] || use_profile "$triple"
  cargo build --manifest-path "$here/../Cargo.toml" --locked --profile dist --target-dir "$target" --target "$triple"
  programs=$target/$triple/dist
  [ "$kind" != deb ] || install -D --target-directory "$target/dist" "${names[@]/#/$programs/}"
}

# install_programs DIR. Symbols stay, for backtraces and the CPU profile of a debug bundle.
install_programs() {
  mkdir -p "$1"
  for name in "${names[@]}"; do strip --strip-debug -o "$1/$name" "$programs/$name"; done
}

# install_shared DIR: the man pages and completion, which the programs generate from their own tables.
install_shared() {
  mkdir -p "$1"/{man/man8,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d,doc/thalweg}
  "$programs/thalwegd" --manual > "$1/man/man8/thalwegd.8"
  for name in thalweg thalweg-bench; do
    "$programs/$name" manual "$1/man/man1"
    "$programs/$name" completion bash > "$1/bash-completion/completions/$name"
    "$programs/$name" completion zsh > "$1/zsh/vendor-completions/_$name"
    "$programs/$name" completion fish > "$1/fish/vendor_completions.d/$name.fish"
  done
  gzip -9 --no-name --recursive "$1/man"
  install_docs "$1/doc/thalweg"
}

# install_docs DIR. Pages keep their paths, because messages, alerts and other pages name them.
install_docs() {
  (cd "$here/.." && cp --recursive --parents --no-preserve=mode {README,ARCHITECTURE,CHANGELOG,CONTRIBUTING,SECURITY}.md LICENSE NOTICE docs \
    {ansible,bench,packaging}/*.md bench/results.svg monitoring/{*.md,grafana,prometheus,pictures/*.png} packaging/helm "$1")
  cp "$here/debian/copyright" "$1"
  "$here/licenses.sh" > "$1/THIRD-PARTY-LICENSES.txt"
}

# install_authorities DIR: Mozilla's root certificates, for the image. The host's bundle may have private ones too.
install_authorities() {
  if [ -n "${CA_BUNDLE:-}" ]; then
    cp "$CA_BUNDLE" "$1/ca-certificates.crt"
    return
  fi
  [ -d /usr/share/ca-certificates/mozilla ] || die "root certificates are missing: apt install ca-certificates, or name a file in CA_BUNDLE"
  awk 1 /usr/share/ca-certificates/mozilla/*.crt > "$1/ca-certificates.crt"
  printf '\nca-certificates.crt: the root certificates of Mozilla, from the package ca-certificates: MPL-2.0\n' \
    >> "$1/doc/thalweg/THIRD-PARTY-LICENSES.txt"
}

pack_deb() {
  local architecture depends full_version=$version-${PACKAGE_REVISION:-1}
  architecture=$(dpkg --print-architecture)
  install_programs "$root/usr/bin"
  install_shared "$root/usr/share"
  install -D --mode 0644 --target-directory "$root/lib/systemd/system" "$here"/*.service
  install -D --mode 0644 --target-directory "$root/etc/thalweg" "$here/server.properties"
  install -D --mode 0755 --target-directory "$root/DEBIAN" "$here"/debian/{postinst,prerm,postrm}
  echo /etc/thalweg/server.properties > "$root/DEBIAN/conffiles"
  # dpkg-shlibdeps insists on the folder of a source package.
  install -D /dev/null "$work/debian/control"
  depends=$(cd "$work" && dpkg-shlibdeps -O root/usr/bin/*)
  sed -e "s/@VERSION@/$full_version/; s/@ARCHITECTURE@/$architecture/; s/@LIBRARIES@/${depends#*=}/" \
    -e "s/@SIZE@/$(du --summarize --apparent-size -k "$root" | cut -f1)/" "$here/debian/control" > "$root/DEBIAN/control"
  (cd "$root" && find lib usr -type f -exec md5sum {} + | sort --key=2) > "$root/DEBIAN/md5sums"
  package=$out/thalweg_${full_version}_$architecture.deb
  dpkg-deb --root-owner-group --build "$root" "$package" > /dev/null
}

# The programs are at the top, where the Ansible role expects them.
pack_archive() {
  for name in "${names[@]}"; do
    [[ $(readelf --program-headers "$programs/$name") != *INTERP* ]] || die "$programs/$name is not static"
  done
  install_programs "$root"
  install_shared "$root/share"
  install_authorities "$root/share"
  install -D --mode 0644 --target-directory "$root/etc/systemd/system" "$here"/*.service
  install -D --mode 0644 --target-directory "$root/etc/thalweg" "$here"/*.properties
  package=$out/thalweg-$version-$(uname -m)-linux.tar.gz
  tar --directory "$root" --sort=name --owner=0 --group=0 --numeric-owner --create --gzip --file "$package" "${names[@]}" etc share
}

work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT
[ -n "$programs" ] || build
version=$("$programs/thalwegd" --version | cut --delimiter=' ' --fields=2)
umask 022
root=$work/root
mkdir -p "$out"
"pack_$kind"
realpath "$package"
