//! Gives a WebAssembly module the stack that the limits on nesting assume. The linker's default is 1 MiB.
//! The simulator's module, `sim/wasm`, shares this script.

const STACK_BYTES: usize = 8 << 20;

fn main() {
    // Without such a line, cargo would link the module again after any change to a file of its package.
    println!("cargo::rerun-if-changed=Cargo.toml");
    if std::env::var("CARGO_CFG_TARGET_FAMILY").is_ok_and(|family| family == "wasm") {
        println!("cargo::rustc-link-arg-cdylib=-zstack-size={STACK_BYTES}");
    }
}
