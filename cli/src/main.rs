//! The binary `orrery`: the command, with an allocator of its own.

mod allocator;
#[cfg(target_os = "linux")]
mod resident_memory;

use orrery_cli::Launcher;
use orrery_drivers::counting_allocator::CountingAllocator;

/// The server's backstop for memory limits reads its counts.
#[global_allocator]
static ALLOCATOR: CountingAllocator<allocator::BySize> = CountingAllocator { inner: allocator::BySize };

fn main() -> std::process::ExitCode {
    let launcher = Launcher {
        command: vec![std::env::current_exe().map_or_else(|_| "orrery".into(), Into::into)],
        #[cfg(target_os = "linux")]
        keep_memory_within: Some(resident_memory::keep_within),
        #[cfg(not(target_os = "linux"))]
        keep_memory_within: None,
    };
    let run = || orrery_cli::run(&Vec::from_iter(std::env::args_os()), launcher);
    if !cfg!(windows) {
        return run();
    }
    // The main thread has 1 MB there, which is too little for the deepest statements.
    let thread =
        std::thread::Builder::new().stack_size(8 << 20).spawn(run).expect("a process can start one thread");
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
