//! The async mutex: it has one holder at a time, and no waiter starves, even if others cancel their wait.

use super::{Model, block_on};
use crate::parts::async_mutex::AsyncMutex;
use crate::sync::Arc;
use crate::sync::atomic::{AtomicU64, Ordering};
use shuttle::thread;
use std::pin::pin;
use std::task::{Context, Waker};

const UNASKED: &str = "one goes in without the mutex";

pub const MODEL: Model = Model { name: "async_mutex", run, wrong_forms: &[UNASKED] };

fn run(wrong: Option<&'static str>) {
    let (mutex, inside) = (Arc::new(AsyncMutex::default()), Arc::new(AtomicU64::new(0)));
    let threads: Vec<_> = (0..3)
        .map(|number| {
            let (mutex, inside) = (mutex.clone(), inside.clone());
            thread::spawn(move || {
                if number == 1 {
                    // Asks once and gives up.
                    let mut entering = pin!(mutex.enter());
                    let _ = entering.as_mut().poll(&mut Context::from_waker(Waker::noop()));
                }
                let guard = (number > 0 || wrong.is_none()).then(|| {
                    let mut entering = pin!(mutex.enter());
                    block_on(|waker| entering.as_mut().poll(&mut Context::from_waker(waker)))
                });
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two are inside");
                inside.fetch_sub(1, Ordering::SeqCst);
                drop(guard);
            })
        })
        .collect();
    threads.into_iter().for_each(|thread| thread.join().expect("everybody comes in"));
    assert!(!mutex.is_taken());
}
