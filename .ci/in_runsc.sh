#!/usr/bin/env bash
# The steps of `.ci/full runsc`, inside gVisor: a broker without settings serves, and has its records after kill -9.
#
#   bash .ci/in_runsc.sh PROGRAMS
set -euo pipefail
PATH=$(realpath "$1"):$PATH
cd "$(mktemp --directory)"
trap '[ $? = 0 ] || tail --lines=40 broker.log' EXIT

start_broker() {
  : > broker.log
  thalwegd >> broker.log 2>&1 &
  broker=$!
  for _ in {1..120}; do
    if grep --quiet 'serving clients' broker.log; then return; fi
    kill -0 "$broker"
    sleep 1
  done
  return 1
}

thalweg host check . | grep 'io-uring.*the broker uses epoll'
start_broker
grep 'the I/O back end is epoll.*gVisor' broker.log

# Small records, and large ones that take several receives.
{
  seq 1000
  head --bytes=6000000 /dev/urandom | base64 --wrap=800000
} > records
thalweg topic create orders -b 127.0.0.1:9092
thalweg produce orders -b 127.0.0.1:9092 < records

kill -9 "$broker"
wait "$broker" || true
start_broker
thalweg consume orders -e -b 127.0.0.1:9092 | cmp - records

kill "$broker"
wait "$broker"
