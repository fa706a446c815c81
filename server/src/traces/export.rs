//! The bounded queue of spans, and the task that posts it to the collector in batches.

use super::otlp::{self, Refusal};
use super::settings::Settings;
use crate::post::Retry;
use orrery_base::task::lock;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// How long a server that stops waits for the collector.
const LAST_FLUSH_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Exporter {
    pub(super) settings: Settings,
    queue: Mutex<Queue>,
    has_batch: Notify,
    /// Held while batches are sent. It says whether the last one failed, so that an outage is logged once.
    sending: tokio::sync::Mutex<bool>,
}

#[derive(Default)]
struct Queue {
    spans: VecDeque<Vec<u8>>,
    exported_count: usize,
    dropped_count: usize,
}

impl Exporter {
    /// Starts one if the environment asks for it. These variables are often meant for other programs, so a wrong
    /// one does not keep the server from starting.
    pub(crate) fn start(node: Option<u16>) -> Option<Arc<Exporter>> {
        let settings = Settings::from_environment(node);
        let settings =
            settings.inspect_err(|error| tracing::warn!(%error, "traces are not exported")).ok()??;
        let exporter = Arc::new(Exporter {
            settings,
            queue: Mutex::default(),
            has_batch: Notify::new(),
            sending: false.into(),
        });
        let own = exporter.clone();
        tokio::spawn(async move {
            loop {
                let is_due = timeout(own.settings.delay, own.has_batch.notified()).await.is_err();
                own.flush(if is_due { 1 } else { own.settings.batch_span_count }).await;
            }
        });
        tracing::info!("exporting traces");
        Some(exporter)
    }

    pub(crate) async fn stop(&self) {
        if timeout(LAST_FLUSH_TIME, self.flush(1)).await.is_err() {
            tracing::warn!("the last traces were not exported");
        }
    }

    pub(crate) fn status(&self) -> Value {
        let queue = lock(&self.queue);
        json!({ "queued": queue.spans.len(), "exported": queue.exported_count, "dropped": queue.dropped_count })
    }

    /// Queues all spans of a statement, or none (TRACE2).
    pub(super) fn push(&self, spans: Vec<Vec<u8>>) {
        let mut queue = lock(&self.queue);
        match queue.spans.len() + spans.len() <= self.settings.queue_span_count {
            true => queue.spans.extend(spans),
            false => queue.dropped_count += spans.len(),
        }
        if queue.spans.len() >= self.settings.batch_span_count {
            self.has_batch.notify_one();
        }
    }

    /// Sends what is queued now, in batches of at least `count_min` spans.
    async fn flush(&self, count_min: usize) {
        let mut has_failed = self.sending.lock().await;
        let mut left = lock(&self.queue).spans.len();
        while left >= count_min {
            let count = left.min(self.settings.batch_span_count);
            let batch = Vec::from_iter(lock(&self.queue).spans.drain(..count));
            let refusal = self.send(batch).await;
            let dropped_count = refusal.as_ref().map_or(0, |refusal| refusal.span_count.min(count));
            {
                let mut queue = lock(&self.queue);
                queue.exported_count += count - dropped_count;
                queue.dropped_count += dropped_count;
            }
            if let (false, Some(refusal)) = (std::mem::replace(&mut *has_failed, refusal.is_some()), refusal)
            {
                tracing::warn!(reason = refusal.reason, "could not export traces");
            }
            left -= count;
        }
    }

    /// Returns what the collector has not taken.
    async fn send(&self, batch: Vec<Vec<u8>>) -> Option<Refusal> {
        let span_count = batch.len();
        let body = otlp::request(&self.settings.resource, batch);
        match self.settings.collector.post(body.into(), Retry::WhenBusyOrUnreachable).await {
            Ok(reply) if reply.status.is_success() => otlp::refusal(&reply.body),
            Ok(reply) => Some(Refusal { span_count, reason: reply.status.to_string() }),
            Err(reason) => Some(Refusal { span_count, reason }),
        }
    }
}
