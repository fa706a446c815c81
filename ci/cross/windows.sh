#!/usr/bin/env bash
# `windows.sh NATIVE`: runs Orrery for Windows under Wine. `cargo xtask test --full windows` calls it.
set -euo pipefail
target=x86_64-pc-windows-msvc runner=wine suffix=.exe
# shellcheck source=ci/cross/common.sh
. ci/cross/common.sh

# MinGW's compiler and import libraries stand in for Microsoft's.
mingw=/usr/x86_64-w64-mingw32/lib
support=$CARGO_TARGET_DIR/windows-support
export TARGET_CC=x86_64-w64-mingw32-gcc TARGET_CXX=x86_64-w64-mingw32-gcc TARGET_AR=llvm-lib
export TARGET_CFLAGS="-O0 -D_UCRT" TARGET_CXXFLAGS="-O0 -D_UCRT"
mkdir -p "$support"
for name in advapi32 bcrypt crypt32 dbghelp gdi32 kernel32 ntdll psapi shell32 synchronization user32 userenv ws2_32; do
    ln -sf "$mingw/lib$name.a" "$support/$name.lib"
done
ln -sf "$mingw/libucrtbase.a" "$support/msvcrt.lib"
ln -sf "$mingw/libucrtbase.a" "$support/legacy_stdio_definitions.lib"
$TARGET_CC -c ci/cross/runtime.c -o "$support/runtime.o"
$TARGET_CC -shared ci/cross/bcryptprimitives.c -o "$support/bcryptprimitives.dll" -ladvapi32

export RUSTFLAGS="-Copt-level=0 -Clinker-flavor=lld-link -L$support"
RUSTFLAGS+=" -Clinker=$(rustc --print target-libdir)/../bin/rust-lld"
for argument in -lldmingw "$support/runtime.o" "$mingw"/{crt2.o,libmingw32.a,libmingwex.a} "$($TARGET_CC -print-libgcc-file-name)" \
    '/alternatename:??_7type_info@@6B@=type_info_vtable' /alternatename:__image_base__=__ImageBase; do
    RUSTFLAGS+=" -Clink-arg=$argument"
done
# Under Wine's debugger, a program that crashes may exit with 0.
export WINEPREFIX=$support/prefix WINEPATH=$support WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winedbg.exe=' LC_ALL=C.UTF-8

wine winecfg -v win10

check_tests
check_traces
check_recovery
cross_cargo check -p orrery-capi -p orrery-py
