//! A larger stack for statements in builds without optimisation, which is how Cargo builds a dependant's tests.
//!
//! The limits on nesting assume 8 MiB and optimised code. Unoptimised frames are about ten times as large, so an ordinary report
//! could overflow the 2 MiB of a test's thread. Optimised builds stay on the caller's stack, because runtimes that we call back
//! into, such as Python and Java, know its bounds.

/// Whether [`with_statement_stack`] leaves the caller's stack.
pub const HAS_STATEMENT_STACK: bool = cfg!(own_stack);

/// Runs `work` on the caller's stack.
#[cfg(not(own_stack))]
#[inline(always)]
pub fn with_statement_stack<T>(work: impl FnOnce() -> T) -> T {
    work()
}

#[cfg(own_stack)]
pub use own::with_statement_stack;

#[cfg(own_stack)]
mod own {
    use corosensei::stack::DefaultStack;
    use std::cell::Cell;

    /// This is address space. Only the pages that a statement touches take memory.
    const STACK_BYTES: usize = 128 << 20;

    thread_local! {
        /// It is taken out while the thread runs on it, so that `exit`, which drops this value, leaves it mapped.
        static IDLE: Cell<Option<DefaultStack>> = Cell::new(DefaultStack::new(STACK_BYTES).ok());
    }

    /// Puts the stack back when the work returns or panics.
    struct InUse(Option<DefaultStack>);

    impl Drop for InUse {
        fn drop(&mut self) {
            if let Some(stack) = self.0.take() {
                IDLE.set(Some(stack));
            }
        }
    }

    /// Runs `work` on a large stack that belongs to this thread.
    pub fn with_statement_stack<T>(work: impl FnOnce() -> T) -> T {
        let mut in_use = InUse(IDLE.try_with(Cell::take).ok().flatten());
        match &mut in_use {
            InUse(Some(stack)) => corosensei::on_stack(stack, work),
            // The thread is on that stack already, could not get one, or has freed it as it ends.
            InUse(None) => work(),
        }
    }
}

#[cfg(all(test, own_stack))]
mod tests {
    use super::with_statement_stack;
    use std::hint::black_box;

    fn descend(megabytes: usize) -> usize {
        let frame = black_box([1_u8; 1 << 20]);
        if megabytes == 0 { 0 } else { descend(megabytes - 1) + usize::from(frame[0]) }
    }

    #[test]
    fn a_small_thread_gets_room_for_nested_work_and_after_a_panic() {
        let work = || {
            assert!(std::panic::catch_unwind(|| with_statement_stack(|| panic!("a bug"))).is_err());
            with_statement_stack(|| with_statement_stack(|| descend(20)))
        };
        let thread = std::thread::Builder::new().stack_size(256 << 10).spawn(work).unwrap();
        assert_eq!(thread.join().unwrap(), 20);
    }
}
