//! An HTTP client with our TLS. It uses the proxies that `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` name.

pub use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
pub use reqwest::redirect::Policy as Redirects;
pub use reqwest::{Client, RequestBuilder, StatusCode, Url};

use crate::{misconfigured, root_cause};
use orrery_base::Result;
use orrery_tls::rustls::ALL_VERSIONS;
use orrery_tls::{Authorities, NameCheck, Trust};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

const CONNECT_TIME: Duration = Duration::from_secs(10);
/// S3 closes a connection that has been idle for about 20 seconds, and some firewalls forget one without a word.
const IDLE_TIME: Duration = Duration::from_secs(15);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// Whether requests may go through a proxy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Route {
    AsConfigured,
    Direct,
}

/// A response with its whole body.
pub struct Reply {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Route {
    /// A proxy's loopback is not ours.
    pub fn to(url: &Url) -> Route {
        if is_loopback(url) { Route::Direct } else { Route::AsConfigured }
    }
}

/// `ca_file` has the certificate authorities, in place of the system's. Errors: F0000.
pub fn client(ca_file: Option<&Path>, route: Route, redirects: Redirects) -> Result<Client> {
    let listed =
        ca_file.map(|path| orrery_tls::read_pem(path, "certificate")).transpose().map_err(misconfigured)?;
    let trust = Trust {
        authorities: listed.map_or(Authorities::System, Authorities::Listed),
        revocation_lists: Vec::new(),
        names: NameCheck::AlternativeNames,
    };
    let tls = trust.builder(ALL_VERSIONS).map_err(|error| misconfigured(error.to_string()))?;
    let builder = Client::builder()
        .tls_backend_preconfigured(tls.with_no_client_auth())
        .http1_only()
        .user_agent(concat!("orrery/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIME)
        .pool_idle_timeout(IDLE_TIME)
        .referer(false)
        .redirect(redirects);
    let builder = if route == Route::Direct { builder.no_proxy() } else { builder };
    builder.build().map_err(|error| misconfigured(root_cause(&error)))
}

/// Sends a request, and reads a response of limited size. The reason for a failure has no URL.
pub async fn exchange(request: RequestBuilder, body_bytes_max: usize) -> Result<Reply, String> {
    let failed = |error: reqwest::Error| root_cause(&error.without_url());
    let mut response = request.send().await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        if body.len() + chunk.len() > body_bytes_max {
            return Err("the response is too large".to_owned());
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Reply { status: response.status(), headers: std::mem::take(response.headers_mut()), body })
}

pub fn is_loopback(url: &Url) -> bool {
    url.host_str() == Some("localhost")
        || address_of(url.host_str().unwrap_or_default()).is_some_and(|address| address.is_loopback())
}

/// Whether the same request may succeed later.
pub fn is_transient(status: StatusCode) -> bool {
    matches!(status.as_u16(), 429 | 502..=504)
}

/// The pause that a response asks for in seconds, up to a minute.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim().parse().ok()?;
    Some(Duration::from_secs(seconds).min(RETRY_AFTER_MAX))
}

pub(crate) fn address_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}
