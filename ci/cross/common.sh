#!/usr/bin/env bash
# What `windows.sh` and `arm.sh` share. They set `target`, `runner` (the emulator's command) and `suffix` (that of programs).
# Their argument is the folder of the native programs.
: "${target:?}" "${runner:?}" "${suffix?}"
native=$1
programs=$CARGO_TARGET_DIR/$target/debug
export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false

cross_cargo() {
    cargo "$1" --locked --target "$target" --config "target.$target.runner='$runner'" "${@:2}"
}

check_tests() {
    cross_cargo test -p orrery-drivers -p orrery-vector --lib --tests
}

check_traces() {
    cross_cargo build -p orrery-cli -p orrery-sim --bins
    local expected found
    expected=$("$native/orrery-sim" --hashes --seeds 2)
    found=$("$runner" "$programs/orrery-sim$suffix" --hashes --seeds 2)
    [ -n "$expected" ]
    diff <(echo "$expected") <(echo "$found")
    echo "$target has the native trace hashes"
}

check_recovery() {
    python3 -B ci/cross/recovery.py "$native/orrery" "$runner" "$programs/orrery$suffix"
}
