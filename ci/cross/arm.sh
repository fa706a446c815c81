#!/usr/bin/env bash
# `arm.sh NATIVE`: runs Orrery for aarch64 under QEMU, and type-checks it for macOS. `cargo xtask test --full arm` calls it.
set -euo pipefail
target=aarch64-unknown-linux-gnu runner=qemu-aarch64 suffix=
# shellcheck source=ci/cross/common.sh
. ci/cross/common.sh

export RUSTFLAGS=-Copt-level=0
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc QEMU_LD_PREFIX=/usr/aarch64-linux-gnu TARGET_CFLAGS=-O0

check_tests
check_traces
check_recovery

# Nothing is linked, so the dependencies' C code need not be compiled.
target=aarch64-apple-darwin
TARGET_CC=true TARGET_CXX=true TARGET_AR=true SDKROOT=/ cross_cargo check -p orrery-cli -p orrery-capi -p orrery-py
