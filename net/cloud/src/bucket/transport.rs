//! Carries the requests of `object_store`, and judges the replies before it sees them. That library repeats a request by its status
//! alone, takes any 404 for an absent object, and any XML for a listing. An erasure or a new archive must not rest on such a guess.

use crate::http::{self, HeaderValue, Redirects, Route, StatusCode, header};
use crate::root_cause;
use bytes::Bytes;
use futures_util::StreamExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use orrery_base::{BoxFuture, Result};
use reqwest::Method;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long the endpoint may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// A machine that has a metadata service reaches it at once.
const METADATA_SILENCE_MAX: Duration = Duration::from_secs(2);
/// Putting the parts of a large upload together can take minutes.
const COMPLETION_SILENCE_MAX: Duration = Duration::from_secs(300);
/// An upload gets one more second for this many bytes.
const UPLOAD_BYTES_PER_SECOND_MIN: usize = 64 << 10;
/// After a throttled upload, each second of pause stands for this many bytes. So a slowdown wastes little of the network.
const THROTTLED_BYTES_PER_SECOND: f64 = (4 << 20) as f64;
/// Far above any object of an archive, and any range that is read.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: reqwest::Client,
    /// For the metadata services, which no proxy can reach.
    direct: reqwest::Client,
    /// Until then, a connection that fails is more likely a wrong address than an outage.
    has_answered: Arc<AtomicBool>,
}

/// What the judging of a reply needs to know of its request.
struct Asked {
    method: Method,
    is_listing: bool,
    /// The first and the last byte.
    range: Option<(usize, usize)>,
    body_bytes: usize,
}

impl Transport {
    /// Errors: F0000.
    pub fn new(ca_file: Option<&Path>) -> Result<Transport> {
        Ok(Transport {
            client: http::client(ca_file, Route::AsConfigured, Redirects::none())?,
            direct: http::client(ca_file, Route::Direct, Redirects::none())?,
            has_answered: Arc::default(),
        })
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let asked = Asked::of(&request);
        let is_metadata = is_metadata_service(request.uri().host().unwrap_or_default());
        let (client, silence_max) = match asked.method {
            _ if is_metadata => (&self.direct, METADATA_SILENCE_MAX),
            Method::POST if request.uri().query().is_some_and(|query| query.contains("uploadId=")) => {
                (&self.client, COMPLETION_SILENCE_MAX)
            }
            _ => (&self.client, SILENCE_MAX),
        };
        let upload_time = Duration::from_secs((asked.body_bytes / UPLOAD_BYTES_PER_SECOND_MIN) as u64);
        let response = match timeout(silence_max + upload_time, client.call(request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return Err(self.unreached(error)),
            Err(_) if is_metadata && !self.has_answered.load(Ordering::Relaxed) => {
                return Err(failure(
                    HttpErrorKind::Unknown,
                    "no credentials are set, and no metadata service answers",
                ));
            }
            Err(_) => return Err(failure(HttpErrorKind::Timeout, "the endpoint does not answer")),
        };
        self.has_answered.store(true, Ordering::Relaxed);

        let (head, body) = response.into_parts();
        let mut chunks = body.bytes_stream();
        let mut body = Vec::new();
        let silent = |_| failure(HttpErrorKind::Timeout, "the endpoint has stopped in the middle of a reply");
        while let Some(chunk) = timeout(silence_max, chunks.next()).await.map_err(silent)? {
            body.extend_from_slice(
                &chunk.map_err(|error| failure(HttpErrorKind::Interrupted, root_cause(&error)))?,
            );
            if body.len() > RESPONSE_BYTES_MAX {
                return Err(failure(HttpErrorKind::Unknown, "the reply is too large"));
            }
        }
        if matches!(head.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            let by_size = Duration::from_secs_f64(asked.body_bytes as f64 / THROTTLED_BYTES_PER_SECOND);
            sleep(http::retry_after(&head.headers).unwrap_or_default().max(by_size.min(SILENCE_MAX))).await;
        }
        let mut response = HttpResponse::from_parts(head, Bytes::new().into());
        *response.body_mut() = asked.judge(&mut response, body)?.into();
        Ok(response)
    }

    /// Says whether a request that got no reply is worth repeating.
    fn unreached(&self, error: HttpError) -> HttpError {
        let cause = root_cause(&error);
        let kind = match error.kind() {
            HttpErrorKind::Connect if !self.has_answered.load(Ordering::Relaxed) => HttpErrorKind::Unknown,
            // Among these is a reply that is not HTTP.
            HttpErrorKind::Unknown | HttpErrorKind::Decode => HttpErrorKind::Interrupted,
            kind => kind,
        };
        failure(kind, cause)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for Transport {
    fn call<'own, 'future>(
        &'own self,
        request: HttpRequest,
    ) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
    where
        'own: 'future,
    {
        Box::pin(self.send(request))
    }
}

impl Asked {
    fn of(request: &HttpRequest) -> Asked {
        let mut parameters = request.uri().query().unwrap_or_default().split('&');
        let range = || {
            let (first, last) = request
                .headers()
                .get(header::RANGE)?
                .to_str()
                .ok()?
                .strip_prefix("bytes=")?
                .split_once('-')?;
            first.parse().ok().zip(last.parse().ok())
        };
        Asked {
            method: request.method().clone(),
            is_listing: parameters.any(|parameter| matches!(parameter, "list-type=2" | "comp=list")),
            range: range(),
            body_bytes: request.body().content_length(),
        }
    }

    /// Returns the body to hand on, and adjusts the head to it.
    fn judge(&self, response: &mut HttpResponse, mut body: Vec<u8>) -> Result<Bytes, HttpError> {
        let status = response.status();
        if !status.is_success() {
            let text = String::from_utf8_lossy(&body);
            let code = element(&text, "Code").unwrap_or_default();
            // The rest of an error may quote the request, with its session token.
            let said = format!("{code:.60} {:.200}", element(&text, "Message").unwrap_or_default());
            let said = said.trim().replace(char::is_control, " ");
            let is_absent = matches!(code, "NoSuchKey" | "BlobNotFound") || self.method == Method::HEAD;
            return match status {
                StatusCode::NOT_FOUND if !is_absent => {
                    Err(failure(HttpErrorKind::Unknown, format!("{status}: {said}")))
                }
                // S3, or STS for a role, has not carried such a request out, and asks for it again.
                StatusCode::BAD_REQUEST
                    if matches!(
                        code,
                        "RequestTimeout" | "Throttling" | "ThrottlingException" | "IDPCommunicationError"
                    ) =>
                {
                    Err(failure(HttpErrorKind::Request, format!("{status}: {said}")))
                }
                _ => Ok(said.into()),
            };
        }
        if self.is_listing && !is_whole_listing(&String::from_utf8_lossy(&body)) {
            return Err(failure(HttpErrorKind::Interrupted, "the endpoint has sent a broken listing"));
        }
        // HTTP allows a server to ignore a range.
        if let Some((first, last)) =
            self.range.filter(|(first, _)| status == StatusCode::OK && *first < body.len())
        {
            let last = last.min(body.len() - 1);
            let range = HeaderValue::try_from(format!("bytes {first}-{last}/{}", body.len()));
            response.headers_mut().insert(header::CONTENT_RANGE, range.expect("it is ASCII"));
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            body = body[first..=last].to_vec();
        }
        // The library needs a length, which a proxy that sends chunks leaves out.
        if self.method == Method::GET {
            response.headers_mut().insert(header::CONTENT_LENGTH, body.len().into());
        }
        Ok(body.into())
    }
}

fn failure(kind: HttpErrorKind, why: impl Into<String>) -> HttpError {
    HttpError::new(kind, io::Error::other(why.into()))
}

fn is_metadata_service(host: &str) -> bool {
    match http::address_of(host) {
        Some(IpAddr::V4(address)) => address.is_link_local(),
        Some(IpAddr::V6(address)) => matches!(address.segments(), [0xfd00, 0xec2, ..]),
        None => host == "metadata.google.internal",
    }
}

/// Whether it is a listing up to its end, which says where to go on if it is not the last page.
fn is_whole_listing(xml: &str) -> bool {
    let has_end =
        ["</ListBucketResult>", "</EnumerationResults>"].iter().any(|end| xml.trim_end().ends_with(end));
    let goes_on = element(xml, "NextContinuationToken").is_some_and(|token| !token.is_empty());
    has_end && (goes_on || element(xml, "IsTruncated") != Some("true"))
}

/// The contents of the first element with this name, which has no attributes.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>")).map(|(contents, _)| contents.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listing_is_a_listing() {
        let page = |inner: &str| format!("<ListBucketResult xmlns=\"x\">{inner}</ListBucketResult>\n");
        assert!(is_whole_listing(&page("<IsTruncated>false</IsTruncated>")));
        assert!(is_whole_listing(&page(
            "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"
        )));
        for broken in
            ["", "<html></html>", "<Error><Code>SlowDown</Code></Error>", "<ListBucketResult><Name>sh"]
        {
            assert!(!is_whole_listing(broken), "{broken}");
        }
        assert!(!is_whole_listing(&page("<IsTruncated>true</IsTruncated>")));
    }
}
