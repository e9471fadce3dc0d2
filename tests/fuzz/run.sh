#!/usr/bin/env bash
# Runs every fuzz target for so many seconds; fails on the first finding and names the input that shows it.
#
#     tests/fuzz/run.sh [--unoptimised] SECONDS [TARGET...]
#
# --unoptimised builds in a third of the time and tries fewer inputs, which suits a run of seconds. It leaves out
# the console's targets, `masks` and `forms`.
# Needs the stable toolchain and a C++ compiler (for libFuzzer), nothing else: the instrumentation is asked of the
# compiler directly. Address space is limited, so that an allocation of what the input claims is a finding too.
set -euo pipefail
cd "$(dirname "$0")"

features=console
if [ "${1:-}" = --unoptimised ]; then
    export CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_DEBUG=false
    features=
    shift
fi
seconds=${1:?usage: run.sh [--unoptimised] SECONDS [TARGET...]}
shift
targets=("$@")
if [ ${#targets[@]} -eq 0 ]; then
    targets=(frame_header request_body record_batch compression schema_text schema_payload kerberos)
    [ -z "$features" ] || targets+=(masks forms)
fi
command -v c++ >/dev/null || { echo "run.sh: a C++ compiler is needed (Debian: apt install g++)" >&2; exit 1; }

export RUSTFLAGS="--cfg fuzzing -Cpasses=sancov-module \
 -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
 -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares"
host=$(rustc -vV | sed -n 's/^host: //p')
target_dir=${CARGO_TARGET_DIR:-target}
# With --target the flags stay away from build scripts.
RUSTC_WORKSPACE_WRAPPER=$(realpath ../../.ci/clippy.sh) \
    cargo build --release --quiet --features "$features" --target "$host" --target-dir "$target_dir"

ulimit -v $((2 * 1024 * 1024))
fuzz() {
    local target=$1 seeds=()
    mkdir -p "corpus/$target" "artifacts/$target"
    if [ -d "seeds/$target" ]; then seeds=("seeds/$target"); fi
    if ! "$target_dir/$host/release/$target" "corpus/$target" "${seeds[@]}" -max_total_time="$seconds" -timeout=10 \
        -rss_limit_mb=1024 -max_len=65536 -artifact_prefix="artifacts/$target/" -print_final_stats=1 \
        >"artifacts/$target/log" 2>&1; then
        tail -40 "artifacts/$target/log" >&2
        echo "run.sh: $target found something; the input is in tests/fuzz/artifacts/$target" >&2
        return 1
    fi
    echo "$target: $(grep -oE "(number_of_executed_units|peak_rss_mb): *[0-9]+" "artifacts/$target/log" | tr -s ' \n' ' ')"
}
export -f fuzz
export seconds target_dir host
echo "fuzzing ${targets[*]} for $seconds s each"
# As many at a time as there are cores; xargs fails when one of them does.
printf '%s\n' "${targets[@]}" | xargs -P "$(nproc)" -I{} bash -c 'fuzz {}'
