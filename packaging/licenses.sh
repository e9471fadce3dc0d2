#!/usr/bin/env bash
# Prints the name, version and licence texts of each crate in the programs, with those of the C libraries that it bundles.
set -euo pipefail
cd "$(dirname "$0")/.."

host=$(rustc --version --verbose | sed -n 's/^host: //p')
dirs=$(cargo metadata --locked --format-version 1 --filter-platform "$host" | grep --only-matching '"manifest_path":"[^"]*"' \
  | sed 's/^"manifest_path":"//; s,/Cargo.toml"$,,')
crates=$(cargo tree --locked --edges normal,no-proc-macro --prefix none --format '{p} {l}' | sed 's/ (\*)$//' | grep --invert-match --extended-regexp '^(thalweg-|$)' | sort --unique)

while read -r name version license; do
  dir=$(grep --fixed-strings --max-count=1 "/$name-${version#v}" <<< "$dirs")
  printf '%s\n%s %s: %s\nSource: https://crates.io/crates/%s/%s\n' "$(printf '=%.0s' {1..80})" "$name" "${version#v}" "$license" "$name" "${version#v}"
  find "$dir" -maxdepth 4 -type f -iregex '.*/\(licen[sc]e\|copying\|copyright\|notice\)[^/]*' ! -name '*.rs' -printf '%P\n' | sort | while read -r file; do
    printf '\n-- %s\n' "$file"
    cat "$dir/$file"
  done
done <<< "$crates"
