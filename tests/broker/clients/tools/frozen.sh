# Shared by the suites whose output is held against files: what Kafka's tools print on Apache Kafka, of the release in
# `protocol/kafka/version.txt`, is in `frozen/`, and with
# THALWEG_WRITE_ANSWERS=1 it is written anew.
frozen_dir=$(dirname "$0")/frozen
# Columns whose values are another broker's, or the clock's: set by the suite.
hidden=""

# What the tools print, without what differs from run to run; in the order of the alphabet, as they print what is in hash
# tables. Stack traces are left out below their first line.
plain() {
  awk -v hidden="$hidden" '
    BEGIN { split(hidden, names, " "); for (at in names) hide[names[at]] = 1 }
    /^\tat |^\t\.\.\. / { next }
    { header = 0; for (at = 1; at <= NF; at++) if ($at in hide) header = 1 }
    header { delete columns; for (at = 1; at <= NF; at++) if ($at in hide) columns[at] = $at; print; next }
    NF == 0 { delete columns; next }
    { for (at in columns) if (at <= NF && $at ~ /^[0-9]+$/) $at = "<" columns[at] ">"; print }' |
    sed -E -e "s/$prefix/~/g" -e "s/${bootstrap//./\\.}/HOST/g" \
      -e 's/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/UUID/g' \
      -e 's/ [A-Za-z0-9_-]{22} / UUID /' -e 's/Epoch: [0-9]+/Epoch: N/g' -e 's/^\[[0-9-]+ [0-9:,]+\] //' -e 's/[ \t]+/ /g' -e 's/ $//' |
    sort
}

# frozen NAME COMMAND...: prints, normalised, what the file says. What the command ends with is a line of its own.
frozen() {
  local name=$1 status
  shift
  "$@" > "$scratch/printed" 2>&1 < /dev/null && status=0 || status=$?
  { plain < "$scratch/printed"; echo "exit status $status"; } > "$scratch/found"
  if [ -n "${THALWEG_WRITE_ANSWERS:-}" ]; then
    mkdir -p "$frozen_dir"
    cp "$scratch/found" "$frozen_dir/$name.txt"
  fi
  diff "$frozen_dir/$name.txt" "$scratch/found"
}

# same NAME COMMAND...: a check of that name.
same() {
  check "$1" frozen "$@"
}

# until_printed PATTERN COMMAND...: asks again until a line matches, for a minute.
until_printed() {
  local pattern=$1 until=$((SECONDS + 60))
  shift
  while [ "$SECONDS" -lt "$until" ]; do
    "$@" > "$scratch/out" 2>&1 || true
    grep -Eq -- "$pattern" "$scratch/out" && return
    sleep 0.5
  done
  echo "no line matches /$pattern/ in:"
  cat "$scratch/out"
  return 1
}
