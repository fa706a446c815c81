//! Waits for several futures within one task.

use std::future::poll_fn;
use std::task::Poll;

/// Runs futures concurrently, and returns their outputs in order.
pub fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> impl Future<Output = Vec<F::Output>> {
    let mut futures = Vec::from_iter(futures.into_iter().map(Box::pin));
    let mut outputs = Vec::from_iter(futures.iter().map(|_| None));
    poll_fn(move |context| {
        for (future, output) in futures.iter_mut().zip(&mut outputs).filter(|(_, output)| output.is_none()) {
            if let Poll::Ready(value) = future.as_mut().poll(context) {
                *output = Some(value);
            }
        }
        match outputs.iter().all(Option::is_some) {
            true => Poll::Ready(outputs.drain(..).flatten().collect()),
            false => Poll::Pending,
        }
    })
}
