//! Objects in an S3-compatible bucket: GetObject, PutObject (also conditional), DeleteObject and ListObjectsV2.
//!
//! Credentials come from the environment only. No address but the endpoint is ever contacted.

use super::http::Client;
use super::signature::{Headers, Signer};
use super::{Objects, Version};
use crate::archive::now;
use crate::config::invalid;
use axum::body::Bytes;
use hyper::{Request, StatusCode};
use orrery_base::{BoxFuture, Error, Result, SqlState};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const ESCAPED_IN_PATH: &AsciiSet = &ESCAPED.remove(b'/');
/// The pauses before a request is repeated. Every request is idempotent.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];
/// Deletions in flight.
const DELETE_COUNT_MAX: usize = 8;

type Response = hyper::Response<Vec<u8>>;

#[derive(Clone)]
pub(crate) struct Bucket {
    client: Arc<Client>,
    signer: Arc<Signer>,
    name: String,
    /// The bucket's path at the endpoint, which ends with a slash.
    root: String,
    /// Empty, or ends with a slash.
    prefix: String,
}

impl Bucket {
    /// `path` is `BUCKET/PREFIX`. Errors: F0000.
    pub fn from_environment(path: &str) -> Result<Bucket> {
        let variable = |name: &str| std::env::var(name).ok().filter(|it| !it.is_empty());
        let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
        let is_word = |text: &str| {
            !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it))
        };
        if !is_word(name) || path.split('/').any(|it| matches!(it, "." | "..")) {
            return Err(invalid("a location in a bucket is named s3://BUCKET/PREFIX"));
        }
        let required = |name| {
            variable(name)
                .map(|it| it.trim().to_owned())
                .ok_or_else(|| invalid(format!("a bucket needs {name}")))
        };
        let either = |first, second| variable(first).or_else(|| variable(second));
        let signer = Signer {
            key_id: required("AWS_ACCESS_KEY_ID")?,
            secret: required("AWS_SECRET_ACCESS_KEY")?,
            session_token: required("AWS_SESSION_TOKEN").ok(),
            region: either("AWS_REGION", "AWS_DEFAULT_REGION").unwrap_or_else(|| "us-east-1".to_owned()),
        };
        let region = &signer.region;
        if !is_word(region) {
            return Err(invalid(format!("\"{region}\" is not the name of a region")));
        }
        let (url, root) = match either("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") {
            Some(url) => (url, format!("/{name}/")),
            // A wildcard certificate does not cover a name with dots.
            None if name.contains('.') => (format!("https://s3.{region}.amazonaws.com"), format!("/{name}/")),
            None => (format!("https://{name}.s3.{region}.amazonaws.com"), "/".to_owned()),
        };
        Ok(Bucket {
            client: Arc::new(Client::new(&url, either("AWS_CA_BUNDLE", "SSL_CERT_FILE"))?),
            signer: Arc::new(signer),
            name: name.to_owned(),
            root,
            prefix: prefix.split('/').filter(|it| !it.is_empty()).flat_map(|it| [it, "/"]).collect(),
        })
    }

    /// Reads a range that is not empty. Errors: 58030.
    pub async fn get_range(&self, key: &str, range: std::ops::Range<u64>) -> Result<Option<Vec<u8>>> {
        let headers = [("range", format!("bytes={}-{}", range.start, range.end - 1))].into();
        let Some(response) = self.request("GET", &self.target(key), headers, Vec::new()).await? else {
            return Ok(None);
        };
        // HTTP allows a server to ignore the range.
        let is_whole = response.status() != StatusCode::PARTIAL_CONTENT;
        let mut bytes = response.into_body();
        if is_whole {
            bytes.truncate(range.end as usize);
            bytes.drain(..bytes.len().min(range.start as usize));
        }
        Ok(Some(bytes))
    }

    fn target(&self, key: &str) -> String {
        utf8_percent_encode(&[&self.root, &self.prefix, key].concat(), ESCAPED_IN_PATH).to_string()
    }

    /// Returns `None` if the object is absent or a condition does not hold. Errors: 58030.
    async fn request(
        &self,
        method: &str,
        target: &str,
        mut headers: Headers,
        body: Vec<u8>,
    ) -> Result<Option<Response>> {
        let failed = |why: String| {
            let (name, endpoint) = (&self.name, &self.client.authority);
            Error::new(
                SqlState::IO_ERROR,
                format!("a request to bucket \"{name}\" at {endpoint} failed: {why}"),
            )
        };
        headers.insert("host", self.client.authority.clone());
        self.signer.sign(method, target, &mut headers, &body, now());
        let (body, mut pauses) = (Bytes::from(body), RETRY_PAUSES.into_iter());
        loop {
            let request = Request::builder().method(method).uri(target);
            let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
            let request = request.body(body.clone()).map_err(|error| failed(error.to_string()))?;
            let (why, is_transient) = match self.client.send(request).await {
                Ok(response) if response.status().is_success() => return Ok(Some(response)),
                Ok(response) => {
                    let (status, xml) = (response.status(), String::from_utf8_lossy(response.body()));
                    let [code, message] =
                        ["Code", "Message"].map(|tag| elements(&xml, tag).next().unwrap_or_default());
                    if status == StatusCode::PRECONDITION_FAILED || code == "NoSuchKey" {
                        return Ok(None);
                    }
                    let why = format!("{status} {code:.60} {:.200}", unescaped(message));
                    (why.trim_end().to_owned(), matches!(status.as_u16(), 408 | 409 | 429 | 500..))
                }
                Err(error) => (error.to_string(), true),
            };
            tokio::time::sleep(pauses.next().filter(|_| is_transient).ok_or_else(|| failed(why))?).await;
        }
    }

    /// Returns the last part of each name that a folder's listing has in `<outer><inner>`.
    async fn list(&self, folder: &str, outer: &str, inner: &str) -> Result<Vec<String>> {
        let slash = if folder.is_empty() { "" } else { "/" };
        let prefix = utf8_percent_encode(&format!("{}{folder}{slash}", self.prefix), ESCAPED).to_string();
        let (mut names, mut continuation) = (Vec::new(), String::new());
        loop {
            let target = format!("{}?{continuation}delimiter=%2F&list-type=2&prefix={prefix}", self.root);
            let body = self
                .request("GET", &target, Headers::new(), Vec::new())
                .await?
                .unwrap_or_default()
                .into_body();
            let xml = String::from_utf8_lossy(&body);
            let paths = elements(&xml, outer).filter_map(|it| elements(it, inner).next());
            names.extend(paths.filter_map(|it| it.trim_end_matches('/').rsplit('/').next()).map(unescaped));
            let Some(token) = elements(&xml, "NextContinuationToken").find(|it| !it.is_empty()) else {
                return Ok(names);
            };
            continuation = format!("continuation-token={}&", utf8_percent_encode(&unescaped(token), ESCAPED));
        }
    }
}

impl Objects for Bucket {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<(Vec<u8>, Version)>>> {
        Box::pin(async move {
            let found = self.request("GET", &self.target(key), Headers::new(), Vec::new()).await?;
            found.map(|it| version_of(&it).map(|version| (it.into_body(), version))).transpose()
        })
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let stored = self.request("PUT", &self.target(key), Headers::new(), bytes).await?;
            version_of(&stored.unwrap_or_default()).map(drop)
        })
    }

    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>> {
        let condition = expected.map_or(("if-none-match", "*".to_owned()), |it| ("if-match", it));
        Box::pin(async move {
            self.request("PUT", &self.target(key), [condition].into(), bytes)
                .await?
                .as_ref()
                .map(version_of)
                .transpose()
        })
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(self.list(folder, "CommonPrefixes", "Prefix"))
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            for names in self.list(folder, "Contents", "Key").await?.chunks(DELETE_COUNT_MAX) {
                let mut deletions = JoinSet::new();
                for name in names {
                    let (bucket, target) = (self.clone(), self.target(&format!("{folder}/{name}")));
                    deletions.spawn(async move {
                        bucket.request("DELETE", &target, Headers::new(), Vec::new()).await
                    });
                }
                while let Some(deleted) = deletions.join_next().await {
                    deleted.map_err(crate::archive::task_failed)??;
                }
            }
            Ok(())
        })
    }
}

fn version_of(response: &Response) -> Result<Version> {
    let tag = response.headers().get("etag").and_then(|it| it.to_str().ok()).map(str::to_owned);
    tag.ok_or_else(|| Error::new(SqlState::IO_ERROR, "the S3 endpoint answered without an ETag"))
}

/// The contents of the elements with this name. In S3's answers they have no attributes, and do not nest.
fn elements<'a>(mut xml: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    let (open, close) = (format!("<{name}>"), format!("</{name}>"));
    std::iter::from_fn(move || {
        let (content, rest) = xml.split_once(&open)?.1.split_once(&close)?;
        xml = rest;
        Some(content)
    })
}

fn unescaped(text: &str) -> String {
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    entities.into_iter().fold(text.to_owned(), |text, (entity, plain)| text.replace(entity, plain))
}
