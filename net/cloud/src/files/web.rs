//! Reads a file from a web server: by ranges if the server gives them, and else through a temporary copy.

use super::background::{Background, RETRY_TIMEOUT};
use super::{Allowed, absent, changed};
use crate::http::{self, Client, HeaderMap, HeaderValue, Redirects, Route, StatusCode, Url, header};
use crate::root_cause;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_files::{Opened, RangeReader, without_secrets};
use reqwest::Response;
use std::io::{Seek, Write};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const SILENCE_MAX: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const ATTEMPT_COUNT: usize = 4;
const REDIRECT_COUNT_MAX: usize = 10;

#[derive(Clone)]
struct Page {
    client: Client,
    url: Url,
    /// For messages: without the password and the query.
    shown: String,
}

struct RangedPage {
    background: Arc<Background>,
    page: Page,
    state: State,
    governor: Arc<Governor>,
}

/// What tells one content of a file from another.
#[derive(PartialEq, Eq)]
struct State {
    byte_count: u64,
    validator: Option<HeaderValue>,
}

/// How a page can be read.
enum Probed {
    Ranges(State),
    Copy(std::fs::File),
}

pub(super) fn is_web(url: &str) -> bool {
    url.starts_with("https://") || url.starts_with("http://")
}

pub(super) fn open(
    background: Arc<Background>,
    allowed: &Allowed,
    text: &str,
    governor: &Arc<Governor>,
) -> Result<Opened> {
    allowed.check(text)?;
    let url = Url::parse(text).map_err(|error| {
        Error::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("invalid URL \"{}\": {error}", without_secrets(text)),
        )
    })?;
    let shown = format!("{}{}", url.origin().ascii_serialization(), url.path());
    let page = Page { client: http::client(None, Route::to(&url), redirects(allowed.clone()))?, url, shown };
    let first = page.clone();
    let probed = background.run(async move { outlast_cuts(|| first.probe()).await }, governor);
    Ok(match probed.map_err(as_io_error)? {
        Probed::Ranges(state) => {
            Opened::Ranges(Box::new(RangedPage { background, page, state, governor: governor.clone() }))
        }
        Probed::Copy(copy) => Opened::Copy(copy),
    })
}

/// A connection may be cut at any time, and what was asked for can be asked for again.
async fn outlast_cuts<T, Attempt: Future<Output = Result<T>>>(attempt: impl Fn() -> Attempt) -> Result<T> {
    for _ in 1..ATTEMPT_COUNT {
        match attempt().await {
            Err(error) if error.code() == SqlState::CONNECTION_FAILURE => sleep(FIRST_PAUSE).await,
            outcome => return outcome,
        }
    }
    attempt().await
}

/// A client would take the class of connection errors for the end of its own connection.
fn as_io_error(error: Error) -> Error {
    if error.code() == SqlState::CONNECTION_FAILURE {
        Error::new(SqlState::IO_ERROR, error.message())
    } else {
        error
    }
}

fn redirects(allowed: Allowed) -> Redirects {
    Redirects::custom(move |attempt| {
        let was_secure = attempt.previous().iter().any(|earlier| earlier.scheme() == "https");
        if attempt.previous().len() > REDIRECT_COUNT_MAX {
            attempt.error("it redirects too often")
        } else if was_secure && attempt.url().scheme() != "https" {
            attempt.error("it redirects to a URL without TLS")
        } else if allowed.check(attempt.url().as_str()).is_err() {
            attempt.error("it redirects to a URL that is not under file_urls")
        } else {
            attempt.follow()
        }
    })
}

impl Page {
    async fn probe(&self) -> Result<Probed> {
        let mut response = self.get(Some(0..1)).await?;
        let state =
            State::of(response.headers()).filter(|_| response.status() == StatusCode::PARTIAL_CONTENT);
        if let Some(state) = state {
            return Ok(Probed::Ranges(state));
        }
        // An empty file has no such range, and a server may not know a file's length.
        if response.status() != StatusCode::OK {
            response = self.get(None).await?;
        }
        let could_not_copy = |error: std::io::Error| self.failed(format!("its temporary copy: {error}"));
        let mut copy = tempfile::tempfile().map_err(could_not_copy)?;
        self.receive(response, |chunk| copy.write_all(chunk).map_err(could_not_copy)).await?;
        copy.rewind().map_err(could_not_copy)?;
        Ok(Probed::Copy(copy))
    }

    /// Repeats a request that the server cannot answer now.
    async fn get(&self, range: Option<Range<u64>>) -> Result<Response> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut pause = FIRST_PAUSE;
        loop {
            let mut request = self.client.get(self.url.clone());
            if let Some(range) = &range {
                request = request.header(header::RANGE, format!("bytes={}-{}", range.start, range.end - 1));
            }
            let sent = timeout(SILENCE_MAX, request.send())
                .await
                .map_err(|_| self.failed("the server does not answer"))?;
            let response = sent.map_err(|error| self.cut_off(error))?;
            let resumption =
                Instant::now() + http::retry_after(response.headers()).unwrap_or(pause).max(pause);
            // A read changes nothing, so it can be repeated even after an error of unknown effect.
            let may_pass = |status| http::is_transient(status) || status == StatusCode::INTERNAL_SERVER_ERROR;
            match response.status() {
                StatusCode::OK => return Ok(response),
                StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE if range.is_some() => {
                    return Ok(response);
                }
                StatusCode::NOT_FOUND => return Err(absent(&self.shown)),
                status if may_pass(status) && resumption < deadline => {
                    sleep(resumption - Instant::now()).await
                }
                status => return Err(self.failed(status)),
            }
            pause *= 2;
        }
    }

    async fn receive(&self, mut response: Response, mut take: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
        loop {
            let chunk = timeout(SILENCE_MAX, response.chunk())
                .await
                .map_err(|_| self.failed("the server has stopped sending"))?;
            match chunk.map_err(|error| self.cut_off(error))? {
                Some(chunk) => take(&chunk)?,
                None => return Ok(()),
            }
        }
    }

    /// Also returns the state of the file that the bytes are of.
    async fn range(&self, range: Range<u64>) -> Result<(Option<State>, Vec<u8>)> {
        let wanted = format!("bytes {}-{}/", range.start, range.end - 1);
        let wanted_bytes = (range.end - range.start) as usize;
        let response = self.get(Some(range)).await?;
        let given = response.headers().get(header::CONTENT_RANGE);
        if !given.is_some_and(|given| given.as_bytes().starts_with(wanted.as_bytes())) {
            return Err(self.failed("the server has sent another range than was asked for"));
        }
        let state = State::of(response.headers());
        let mut bytes = Vec::with_capacity(wanted_bytes);
        let take = |chunk: &[u8]| {
            bytes.extend_from_slice(chunk);
            if bytes.len() > wanted_bytes { Err(self.failed("the server has sent too much")) } else { Ok(()) }
        };
        self.receive(response, take).await?;
        Ok((state, bytes))
    }

    /// A failure of the connection, which another may not have.
    fn cut_off(&self, error: reqwest::Error) -> Error {
        Error::new(SqlState::CONNECTION_FAILURE, self.failed(root_cause(&error.without_url())).message())
    }

    fn failed(&self, why: impl std::fmt::Display) -> Error {
        Error::new(SqlState::IO_ERROR, format!("could not read \"{}\": {why}", self.shown))
    }
}

impl State {
    fn of(headers: &HeaderMap) -> Option<State> {
        let (_, total) = headers.get(header::CONTENT_RANGE)?.to_str().ok()?.rsplit_once('/')?;
        let validator = headers.get(header::ETAG).or(headers.get(header::LAST_MODIFIED)).cloned();
        Some(State { byte_count: total.parse().ok()?, validator })
    }
}

impl RangeReader for RangedPage {
    fn byte_count(&self) -> u64 {
        self.state.byte_count
    }

    fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
        let page = self.page.clone();
        let request = async move { outlast_cuts(|| page.range(range.clone())).await };
        let (state, bytes) = self.background.run(request, &self.governor).map_err(as_io_error)?;
        if state.as_ref() == Some(&self.state) { Ok(bytes) } else { Err(changed(&self.page.shown)) }
    }
}
