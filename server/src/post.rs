//! A URL that the operator has configured, to which requests are posted: a language model, or a collector of traces.

use crate::archive::HttpClient;
use crate::config::invalid;
use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Uri};
use orrery_base::Result;
use std::time::Duration;

const RESPONSE_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Target {
    client: HttpClient,
    path: Uri,
    headers: HeaderMap,
}

impl Target {
    /// Appends `suffix` to the URL's path. Errors: F0000, without the URL, which may hold a secret.
    pub(crate) fn new(url: &str, suffix: &str, ca_file: Option<String>, timeout: Duration) -> Result<Target> {
        let malformed = || invalid("the URL must be https://HOST[:PORT]/PATH or http://HOST[:PORT]/PATH");
        let uri: Uri = url.parse().map_err(|_| malformed())?;
        let scheme = uri.scheme_str().filter(|it| ["http", "https"].contains(it));
        let authority = uri
            .authority()
            .filter(|it| !it.as_str().contains('@') && (it.port().is_some() || it.host() == it.as_str()));
        let (scheme, authority) = scheme.zip(authority).ok_or_else(malformed)?;
        let mut client = HttpClient::new(&format!("{scheme}://{authority}"), ca_file)?;
        (client.response_bytes_max, client.timeout) = (RESPONSE_BYTES_MAX, timeout);
        let base = if suffix.is_empty() { uri.path() } else { uri.path().trim_end_matches('/') };
        let query = uri.query().map_or_else(String::new, |it| format!("?{it}"));
        let path = format!("{base}{suffix}{query}").parse().map_err(|_| malformed())?;
        let mut target = Target { client, path, headers: HeaderMap::new() };
        target.set_header("host", authority.as_str())?;
        target.set_header("user-agent", concat!("orrery/", env!("CARGO_PKG_VERSION")))?;
        Ok(target)
    }

    /// Errors: F0000.
    pub(crate) fn set_header(&mut self, name: &str, value: &str) -> Result<()> {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
        let (name, value) =
            header.ok_or_else(|| invalid("a key or header has characters that HTTP does not allow"))?;
        self.headers.insert(name, value);
        Ok(())
    }

    /// The timeout holds for the whole exchange.
    pub(crate) async fn post(&self, body: Bytes) -> std::io::Result<Response<Vec<u8>>> {
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.path.clone();
        *request.headers_mut() = self.headers.clone();
        tokio::time::timeout(self.client.timeout, self.client.send(request)).await?
    }
}
