#!/bin/sh
# Counts instructions with callgrind: bench/instructions.sh target/release/orrery-bench [ROW...]
# Each line is the sum over the rounds of one printed row, on the measuring thread. Compare the lines of two builds.
set -eu
bench=$1
shift
[ $# -gt 0 ] || set -- load read scan tpch planning
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT
for row in "$@"; do
    valgrind -q --tool=callgrind --callgrind-out-file="$out/$row" \
        --toggle-collect='orrery_bench::measure::per_unit*' --dump-before='orrery_bench::print' \
        "$bench" --ours --rows 5000 --scale 0.01 --only "$row" >"$out/printed"
    part=1
    while [ -f "$out/$row.$part" ]; do
        echo "$row $part $(sed -n 's/^totals: //p' "$out/$row.$part")"
        part=$((part + 1))
    done
    echo "$row rest $(sed -n 's/^totals: //p' "$out/$row")"
done
