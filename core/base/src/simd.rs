//! Chooses the instruction set at run time. Calling a function that was compiled for one needs `unsafe`.
//!
//! Kernels are plain loops over lanes, compiled once for each set. Rust neither reorders nor fuses floating-point operations, so all
//! copies give the same bits. NEON is part of every AArch64 target.
#![allow(unsafe_code)]

/// Runs a closure with the widest instructions that the processor has. It and what it calls must be `#[inline(always)]`.
#[inline(always)]
pub fn simd<T>(kernel: impl FnOnce() -> T) -> T {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") && is_x86_feature_detected!("popcnt") {
        // SAFETY: the processor has both features.
        return unsafe { with_avx2(kernel) };
    }
    with_baseline(kernel)
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2,popcnt")]
fn with_avx2<T>(kernel: impl FnOnce() -> T) -> T {
    kernel()
}

#[cfg_attr(target_arch = "wasm32", target_feature(enable = "simd128"))]
#[inline(never)]
fn with_baseline<T>(kernel: impl FnOnce() -> T) -> T {
    kernel()
}
