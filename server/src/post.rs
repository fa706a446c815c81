//! A URL that the operator has configured, to which requests are posted: a language model, or a collector of traces.

use crate::config::invalid;
use axum::body::Bytes;
use orrery_base::Result;
use orrery_cloud::http::{self, Client, HeaderMap, HeaderName, HeaderValue, Redirects, Reply, Route, Url};
use std::path::Path;
use std::time::Duration;

const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// The pauses before a request is sent again, unless the response names one.
const BACKOFF_SECONDS: [u64; 3] = [1, 2, 4];

pub(crate) struct Target {
    client: Client,
    url: Url,
    headers: HeaderMap,
    /// For one whole exchange.
    timeout: Duration,
}

/// Which failures are worth another attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// Only a response that says so, since somebody waits for the answer. No pause is longer than the timeout.
    WhenBusy,
    WhenBusyOrUnreachable,
}

impl Target {
    /// Appends `suffix` to the URL's path. Errors: F0000, without the URL, which may hold a secret.
    pub(crate) fn new(url: &str, suffix: &str, ca_file: Option<String>, timeout: Duration) -> Result<Target> {
        let is_plain = |url: &Url| {
            matches!(url.scheme(), "http" | "https") && url.username().is_empty() && url.password().is_none()
        };
        let url = Url::parse(url).ok().filter(is_plain);
        let mut url = url
            .ok_or_else(|| invalid("the URL must be https://HOST[:PORT]/PATH or http://HOST[:PORT]/PATH"))?;
        if !suffix.is_empty() {
            url.set_path(&format!("{}{suffix}", url.path().trim_end_matches('/')));
        }
        let ca_file = ca_file.as_ref().map(Path::new).filter(|_| url.scheme() == "https");
        // The headers may hold keys, so they go to no other address.
        let client = http::client(ca_file, Route::to(&url), Redirects::none())?;
        Ok(Target { client, url, headers: HeaderMap::new(), timeout })
    }

    /// Errors: F0000.
    pub(crate) fn set_header(&mut self, name: &str, value: &str) -> Result<()> {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
        let (name, value) =
            header.ok_or_else(|| invalid("a key or header has characters that HTTP does not allow"))?;
        self.headers.insert(name, value);
        Ok(())
    }

    /// Returns the last attempt's response, or why there is none.
    pub(crate) async fn post(&self, body: Bytes, retry: Retry) -> Result<Reply, String> {
        let mut backoff = BACKOFF_SECONDS.into_iter().map(Duration::from_secs);
        loop {
            let request =
                self.client.post(self.url.clone()).headers(self.headers.clone()).timeout(self.timeout);
            let outcome = http::exchange(request.body(body.clone()), RESPONSE_BYTES_MAX).await;
            let pause = match &outcome {
                Ok(reply) if http::is_transient(reply.status) => {
                    backoff.next().map(|usual| http::retry_after(&reply.headers).unwrap_or(usual))
                }
                Err(_) if retry == Retry::WhenBusyOrUnreachable => backoff.next(),
                _ => None,
            };
            match pause.filter(|pause| retry != Retry::WhenBusy || *pause <= self.timeout) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return outcome,
            }
        }
    }
}
