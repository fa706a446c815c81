//! Tells `src/stack.rs` whether statements need a stack of their own, and can have one on this target.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(own_stack)");
    let variable = |name| std::env::var(name).unwrap_or_default();
    // These are the targets for which the manifest names `corosensei`.
    let can_switch_stacks = matches!(
        (variable("CARGO_CFG_TARGET_FAMILY").as_str(), variable("CARGO_CFG_TARGET_ARCH").as_str()),
        ("unix", "x86_64" | "aarch64") | ("windows", "x86_64")
    );
    if can_switch_stacks && variable("OPT_LEVEL") == "0" {
        println!("cargo::rustc-cfg=own_stack");
    }
}
