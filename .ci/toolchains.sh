#!/usr/bin/env bash
# Installs the tools that a fresh Debian host needs to build Thalweg and run all its suites.
# Installed tools are kept at any version, except Go older than 1.21.
set -euo pipefail

have() { command -v "$1" > /dev/null 2>&1; }

packages=()
want() { have "$1" || packages+=("$2"); }

# A C and C++ toolchain, to build librdkafka and zstd.
want cc build-essential
want make build-essential
want c++ build-essential
# Hosts in network namespaces (tests/broker/netns.rs).
want ip iproute2
want nft nftables
# Drive failure tests (tests/testkit/src/drives/failing_drive.rs).
want mkfs.ext4 e2fsprogs
# Keys of fscrypt (tests/testkit/src/drives/encrypted_drive.rs).
want xfs_io xfsprogs
# The packages (packaging/tests).
want musl-gcc musl-tools
want buildah buildah
want shellcheck shellcheck
[ -d /usr/share/ca-certificates/mozilla ] || packages+=(ca-certificates)
# Debian hosts in containers (ansible/tests, .ci/minimal.sh). Suites that run side by side then need no apt of their own.
want systemd-nspawn systemd-container
want mmdebstrap mmdebstrap
want ssh openssh-client
want dpkg-scanpackages dpkg-dev
want openssl openssl
/usr/bin/python3 -c 'import venv, ensurepip' > /dev/null 2>&1 || packages+=(python3-venv)
# The comparison with protoc (tests/schemas). Google's .proto files are in the library's package.
want protoc protobuf-compiler
protoc --descriptor_set_out=/dev/null google/protobuf/any.proto > /dev/null 2>&1 || packages+=(libprotobuf-dev)
# The console (services/console/tests).
want chromium chromium
# Load balancers (tests/cli/load_balancers.rs).
want haproxy haproxy
# The client suites.
want kcat kcat
# Kerberos: MIT's KDC and tools, and kcat's mechanism.
want krb5kdc krb5-kdc
want kadmin.local krb5-admin-server
want kinit krb5-user
compgen -G '/usr/lib/*/sasl2/libgssapiv2.so' > /dev/null || packages+=(libsasl2-modules-gssapi-mit)
want mvn maven
want go golang-go
want python3 python3
want node nodejs
want npm npm
# On Debian, venv needs ensurepip from the python3-venv package.
python3 -c 'import venv, ensurepip' > /dev/null 2>&1 || packages+=(python3-venv)

as_root() {
  if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

if ! have javac || [ "${#packages[@]}" -gt 0 ]; then
  export DEBIAN_FRONTEND=noninteractive
  as_root apt-get update -qq
  if ! have javac; then
    # Kafka's tools require Java 17 or later. Debian releases without 17 have a later default JDK.
    if apt-cache show openjdk-17-jdk-headless > /dev/null 2>&1; then packages+=(openjdk-17-jdk-headless); else packages+=(default-jdk-headless); fi
  fi
  mapfile -t packages < <(printf '%s\n' "${packages[@]}" | sort -u)
  echo "installing: ${packages[*]}"
  as_root apt-get install -y -qq --no-install-recommends "${packages[@]}"
fi

# Go before 1.21 cannot download the toolchain that go.mod requires. Debian 12 has a later Go in its backports.
go_version=$(go env GOVERSION | sed 's/^go//')
if [ "$(printf '%s\n1.21\n' "$go_version" | sort -V | head -1)" != 1.21 ]; then
  # shellcheck source=/dev/null
  . /etc/os-release
  backports=$VERSION_CODENAME-backports
  echo "Go $go_version is older than 1.21; installing the one of $backports"
  if ! apt-cache policy | grep -q "n=$backports"; then
    # Use the mirror that the host already uses for its other packages.
    # shellcheck disable=SC2016 # apt-get expands it.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' "Created-By: Packages" "Codename: $VERSION_CODENAME" | head -1)
    [ -n "$mirror" ] || { echo "no source of $VERSION_CODENAME's packages is set up: install Go 1.21 or newer" >&2; exit 1; }
    echo "adding $backports of $mirror to /etc/apt/sources.list.d/$backports.list"
    echo "deb $mirror $backports main" | as_root tee "/etc/apt/sources.list.d/$backports.list" > /dev/null
    as_root apt-get update -qq
  fi
  as_root apt-get install -y -qq --no-install-recommends -t "$backports" golang-go \
    || { echo "Go $go_version is too old for the Go suites: install 1.21 or newer" >&2; exit 1; }
fi

# S3 servers, for the tests of the remote store. Debian has no MinIO, and its rclone cannot serve S3.
# shellcheck source=.ci/cache.sh
. "$(dirname "$0")/cache.sh"
stores=$THALWEG_CACHE/stores
if [ ! -x "$stores/bin/minio" ] || [ ! -x "$stores/bin/rclone" ]; then
  have micromamba || { echo "the remote store's tests need micromamba, to install MinIO and rclone from conda-forge" >&2; exit 1; }
  rm -rf "$stores"
  micromamba create -y -q -p "$stores" -c conda-forge minio-server=2025.01.20.14.49.07 'rclone>=1.68'
fi

echo "toolchains: $(java -version 2>&1 | head -1); $(go version); $(python3 --version); node $(node --version); $(kcat -V | sed -n 's/^Version \([^ ]*\).*/kcat \1/p')"
