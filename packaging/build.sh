#!/usr/bin/env bash
# Builds Thalweg's packages into target/packages.
#
#   packaging/build.sh deb        needs dpkg-dev; the package runs on this release of Debian or Ubuntu, and later ones
#   packaging/build.sh archive    needs musl-tools; static programs for any Linux, and for the Containerfile
#   packaging/build.sh rpm        needs musl-tools and rpm; the static programs, for RHEL 9 and its relatives
#
# Two more arguments pack programs that are already built: packaging/build.sh KIND PROGRAMS OUT
# THALWEG_ARCH=amd64|arm64 cross-compiles. That needs Debian's cross compiler and qemu-user-static, and makes static programs.
# PACKAGE_REVISION is the package's revision, 1 by default. CA_BUNDLE names other root certificates for the archive.
# THALWEG_PGO=on fails if train.sh yields no profile for the compiler, and auto, the default, goes on without one. off halves the time.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=packaging/architecture.sh
. "$here/architecture.sh"

kind=${1:-}
[[ $kind =~ ^(deb|rpm|archive)$ && ($# -eq 1 || $# -eq 3) ]] || die "usage: $0 deb|rpm|archive [PROGRAMS OUT]"
target=${CARGO_TARGET_DIR:-$here/../target}
programs=${2:-} out=${3:-$target/packages}
names=(thalwegd thalweg thalweg-bench)
pgo=${THALWEG_PGO:-auto}
[[ $pgo =~ ^(auto|on|off)$ ]] || die "THALWEG_PGO is $pgo: choose auto, on or off"
need strip binutils
[ "$kind" != deb ] || need dpkg-shlibdeps dpkg-dev
[ "$kind" != rpm ] || need rpmbuild rpm
revision=${PACKAGE_REVISION:-1}

if [ -n "$programs" ]; then
  select_architecture_of "$programs/thalwegd"
else
  select_architecture "${THALWEG_ARCH:-$(uname -m)}"
fi
strip='strip'
if is_foreign; then
  strip=$machine-linux-gnu-strip
  need "$strip" "binutils-${machine/_/-}-linux-gnu"
  need "qemu-$machine-static" qemu-user-static
fi

# A static glibc loads the host's own name-service modules, and can crash in them. So static programs have musl.
must_be_static() { [ "$kind" != deb ] || is_foreign; }
is_static() { [[ $(readelf --program-headers "$programs/$1") != *INTERP* ]]; }

# run NAME ARGUMENT…
run() { emulate "$programs/$1" "${@:2}"; }

# use_profile TRIPLE
use_profile() {
  if is_foreign; then
    echo "warning: the build has no profile, because only a host with $architecture can train it" >&2
  elif [[ $work != *' '* ]] && "$here/train.sh" "$work/loads.profdata" "$target" "$1"; then
    # Without the last flag, each function would get a warning that its profile has no values.
    export RUSTFLAGS="${RUSTFLAGS:-} -Cprofile-use=$work/loads.profdata -Cllvm-args=-disable-vp"
    return
  else
    echo "warning: the build has no profile, because the training has failed or TMPDIR has a space" >&2
  fi
  [ "$pgo" != on ] || die "THALWEG_PGO=on demands a profile"
}

build() {
  local triple
  triple=$(rustc --print host-tuple)
  if must_be_static; then use_musl "$target"; fi
  [ "$pgo" = off ] || use_profile "$triple"
  cargo build --manifest-path "$here/../Cargo.toml" --locked --profile dist --target-dir "$target" --target "$triple"
  programs=$target/$triple/dist
  must_be_static || install -D --target-directory "$target/dist" "${names[@]/#/$programs/}"
}

# install_programs DIR. Symbols stay, for backtraces and the CPU profile of a debug bundle.
install_programs() {
  mkdir -p "$1"
  for name in "${names[@]}"; do "$strip" --strip-debug -o "$1/$name" "$programs/$name"; done
}

# install_shared DIR: the man pages and completion, which the programs generate from their own tables.
install_shared() {
  mkdir -p "$1"/{man/man8,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d,doc/thalweg}
  run thalwegd --manual > "$1/man/man8/thalwegd.8"
  for name in thalweg thalweg-bench; do
    run "$name" manual "$1/man/man1"
    run "$name" completion bash > "$1/bash-completion/completions/$name"
    run "$name" completion zsh > "$1/zsh/vendor-completions/_$name"
    run "$name" completion fish > "$1/fish/vendor_completions.d/$name.fish"
  done
  gzip -9 --no-name --recursive "$1/man"
  install_docs "$1/doc/thalweg"
}

# install_docs DIR. Pages keep their paths, because messages, alerts and other pages name them.
install_docs() {
  (cd "$here/.." && cp --recursive --parents --no-preserve=mode {README,ARCHITECTURE,CHANGELOG,CONTRIBUTING,SECURITY}.md LICENSE NOTICE docs \
    {ansible,bench,packaging}/*.md bench/results.svg monitoring/{*.md,grafana,prometheus,pictures/*.png} packaging/{compose,helm} "$1")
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

# install_service UNITS: the files that the Debian package and the RPM share. UNITS is systemd's folder.
install_service() {
  install_programs "$root/usr/bin"
  install_shared "$root/usr/share"
  install -D --mode 0644 --target-directory "$root$1" "$here"/*.service
  install -D --mode 0644 --target-directory "$root/etc/thalweg" "$here/server.properties"
  install -D --mode 0755 "$here/after-install.sh" "$root/usr/libexec/thalweg/after-install"
}

pack_deb() {
  local libraries depends=passwd
  install_service /lib/systemd/system
  install -D --mode 0755 --target-directory "$root/DEBIAN" "$here"/debian/{postinst,prerm,postrm}
  echo /etc/thalweg/server.properties > "$root/DEBIAN/conffiles"
  if ! is_static thalwegd; then
    # dpkg-shlibdeps insists on the folder of a source package.
    install -D /dev/null "$work/debian/control"
    # The package needs Debian's libraries, even if this host prefers those of another compiler.
    libraries=$(cd "$work" && dpkg-shlibdeps -O "-l/lib/$machine-linux-gnu" root/usr/bin/*)
    depends="${libraries#*=}, $depends"
  fi
  sed -e "s/@VERSION@/$package_version-$revision/; s/@ARCHITECTURE@/$architecture/; s/@DEPENDS@/$depends/" \
    -e "s/@SIZE@/$(du --summarize --apparent-size -k "$root" | cut -f1)/" "$here/debian/control" > "$root/DEBIAN/control"
  (cd "$root" && find lib usr -type f -exec md5sum {} + | sort --key=2) > "$root/DEBIAN/md5sums"
  package=$out/thalweg_$version-${revision}_$architecture.deb
  dpkg-deb --root-owner-group --build "$root" "$package" > /dev/null
}

pack_rpm() {
  install_service /usr/lib/systemd/system
  mv "$root"/usr/share/zsh/{vendor-completions,site-functions}
  install -D --mode 0644 --target-directory "$root/usr/share/licenses/thalweg" \
    "$root"/usr/share/doc/thalweg/{LICENSE,NOTICE,THIRD-PARTY-LICENSES.txt}

  rpmbuild -bb --quiet --target "$machine-linux" \
    --define "_topdir $work/rpm" \
    --define "_dbpath $work/rpm/database" \
    --define '_buildhost localhost' \
    --define "thalweg_root $root" \
    --define "thalweg_version $package_version" \
    --define "thalweg_revision $revision" \
    "$here/rpm/thalweg.spec" > /dev/null
  package=$out/thalweg-$version-$revision.$machine.rpm
  mv "$work/rpm/RPMS/$machine"/*.rpm "$package"
}

# The programs are at the top, where the Ansible role expects them.
pack_archive() {
  install_programs "$root"
  install_shared "$root/share"
  install_authorities "$root/share"
  install -D --mode 0644 --target-directory "$root/etc/systemd/system" "$here"/*.service
  install -D --mode 0644 --target-directory "$root/etc/thalweg" "$here"/*.properties
  package=$out/thalweg-$version-$machine-linux.tar.gz
  tar --directory "$root" --sort=name --owner=0 --group=0 --numeric-owner --create --gzip --file "$package" "${names[@]}" etc share
}

work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT
[ -n "$programs" ] || build
if must_be_static; then
  for name in "${names[@]}"; do is_static "$name" || die "$programs/$name is not static"; done
fi
version=$(run thalwegd --version | cut --delimiter=' ' --fields=2)
# For dpkg and rpm, a tilde sorts a candidate before its release. File names keep the hyphen, which survives an upload.
package_version=${version//-/\~}
umask 022
root=$work/root
mkdir -p "$out"
"pack_$kind"
realpath "$package"
