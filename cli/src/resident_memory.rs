//! Keeps a server's resident memory near what it uses. The allocator is fastest when it keeps freed memory for a while, in huge pages.
//! That can triple the process, so near the limit a thread has it give all back.
//!
//! One option must be set before the first allocation, and only an `unsafe` attribute runs code that early.

use mimalloc::sys::{mi_option_arena_purge_min_size, mi_option_arena_reserve};
use mimalloc::{collect, option_set};
use std::sync::Once;
use std::time::Duration;

/// The pause between two looks doubles while nothing changes.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(320);
const PURGED_KIB_MIN: std::ffi::c_long = 64;
const RESERVED_KIB: std::ffi::c_long = 32 << 10;

/// The allocator maps address space in steps of a gigabyte, which counts against `ulimit -d` and `-v`. Its first step comes before `main`.
#[allow(unsafe_code, reason = "the loader calls what is in this section")]
// SAFETY: the section holds pointers to C functions, and this one needs nothing of Rust's runtime.
#[unsafe(link_section = ".init_array")]
#[used]
static BEFORE_MAIN: extern "C" fn() = reserve_in_small_steps;

extern "C" fn reserve_in_small_steps() {
    option_set(mi_option_arena_reserve, RESERVED_KIB);
}

/// Starts a thread that lasts as long as the process.
pub fn keep_within(limit_bytes: u64) -> std::io::Result<()> {
    std::thread::Builder::new().name("orrery-memory".into()).spawn(move || watch(limit_bytes)).map(|_| ())
}

fn watch(limit_bytes: u64) {
    let without_huge_pages = Once::new();
    let mut pause = PAUSE_MIN;
    let mut bytes_before = 0;
    while let Some(bytes) = anonymous_bytes() {
        if bytes > limit_bytes / 8 * 5 {
            without_huge_pages.call_once(|| {
                // The kernel would fill the holes in huge pages again. Where it refuses, they only cost memory.
                _ = rustix::thread::disable_transparent_huge_pages(true);
                option_set(mi_option_arena_purge_min_size, PURGED_KIB_MIN);
            });
            collect(true);
        }
        pause = if bytes == bytes_before { PAUSE_MAX.min(2 * pause) } else { PAUSE_MIN };
        bytes_before = bytes;
        std::thread::sleep(pause);
    }
}

/// See proc(5). The shorter `statm` counts pages, and asking rustix for their size crashes a process under Valgrind.
fn anonymous_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(size.strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

#[cfg(test)]
mod tests {
    #[test]
    fn memory_in_use_is_counted() {
        let used = std::hint::black_box(vec![1_u8; 32 << 20]);
        assert!(super::anonymous_bytes() >= Some(used.len() as u64));
    }
}
