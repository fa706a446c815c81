//! The bounded queue of spans, and the task that posts it to the collector in batches.

use super::otlp;
use super::settings::Settings;
use axum::body::Bytes;
use orrery_base::task::lock;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// The pauses before a batch is sent again.
const BACKOFF_SECONDS: [u64; 3] = [1, 2, 4];
const RETRY_AFTER_SECONDS_MAX: u64 = 60;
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
            let sent = self.send(otlp::request(&self.settings.resource, &batch).into()).await;
            match &sent {
                Ok(()) => lock(&self.queue).exported_count += count,
                Err(_) => lock(&self.queue).dropped_count += count,
            }
            if let (false, Err(reason)) = (std::mem::replace(&mut *has_failed, sent.is_err()), sent) {
                tracing::warn!(reason, "could not export traces");
            }
            left -= count;
        }
    }

    async fn send(&self, body: Bytes) -> Result<(), String> {
        let mut backoff = BACKOFF_SECONDS.into_iter();
        loop {
            let (reason, retry_after) = match self.settings.collector.post(body.clone()).await {
                Ok(response) if response.status().is_success() => return Ok(()),
                Ok(response) if matches!(response.status().as_u16(), 429 | 502..=504) => {
                    let seconds =
                        response.headers().get("retry-after").and_then(|it| it.to_str().ok()?.parse().ok());
                    (response.status().to_string(), seconds)
                }
                Ok(response) => return Err(response.status().to_string()),
                Err(error) => (error.to_string(), None),
            };
            let seconds = backoff.next().ok_or(reason)?;
            sleep(Duration::from_secs(retry_after.unwrap_or(seconds).min(RETRY_AFTER_SECONDS_MAX))).await;
        }
    }
}
