#!/usr/bin/env bash
# Checks the versions of the languages' toolchains, which are newer than Debian's. Then installs the other tools that a
# fresh Debian host needs to build Thalweg and run all its suites.
set -euo pipefail

have() { command -v "$1" > /dev/null 2>&1; }

unmet=()
# require NAME VERSION COMMAND…: the first version that the command prints must be this one or later.
require() {
  local output found=0
  if ! output=$("${@:3}" 2> /dev/null); then
    unmet+=("$1 $2 is needed, but '${*:3}' fails")
    return
  fi

  # Debian's Maven prints a colour code first.
  if [[ ${output#$'\e[0m'} =~ [0-9]+(\.[0-9]+)* ]]; then found=${BASH_REMATCH[0]}; fi
  printf '%s\n' "$2" "$found" | sort --version-sort --check=quiet || unmet+=("$1 $2 is needed, but $3 is $found")
}

require GCC 16 cc -dumpversion
require GCC 16 c++ -dumpversion
require Go 1.27 go env GOVERSION
require Java 25 javac --version
require Maven 3.10 mvn --batch-mode --version
require Node.js 26 node --version
require Python 3.15 python3 --version
require Python 3.15 python3.15 --version
# The Python clients' lz4 has no wheel for 3.15.
clients_python=$(< "$(dirname "$0")/../tests/broker/clients/python/.python-version")
require Python "$clients_python" "python$clients_python" --version
if [ "${#unmet[@]}" -gt 0 ]; then
  printf '%s\n' "${unmet[@]}" 'Install these toolchains from their makers or from conda-forge, and put them first on the PATH.' >&2
  exit 1
fi

packages=()
want() { have "$1" || packages+=("$2"); }

# To build librdkafka.
want make build-essential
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

as_root() {
  if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

if [ "${#packages[@]}" -gt 0 ]; then
  export DEBIAN_FRONTEND=noninteractive
  as_root apt-get update -qq
  mapfile -t packages < <(printf '%s\n' "${packages[@]}" | sort -u)
  echo "installing: ${packages[*]}"
  as_root apt-get install -y -qq --no-install-recommends "${packages[@]}"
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
