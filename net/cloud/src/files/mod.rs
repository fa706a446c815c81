//! URLs as the files of SQL: objects in buckets, and what web servers have.

mod allowed;
mod background;
mod upload;
mod web;

pub use allowed::Allowed;

use crate::{Bucket, Service};
use background::Background;
use object_store::ObjectMeta;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_files::{FileSink, Opened, RangeReader, Urls};
use std::ops::Range;
use std::sync::Arc;

/// More files than this do not make one table.
const MATCH_COUNT_MAX: usize = 1_000_000;

/// See the module.
pub struct UrlFiles {
    pub allowed: Allowed,
}

/// An object as it was when it was opened.
struct Object {
    background: Arc<Background>,
    bucket: Bucket,
    described: ObjectMeta,
    url: String,
    governor: Arc<Governor>,
}

impl UrlFiles {
    /// The bucket of a URL that is allowed, and the key in it.
    fn locate<'a>(&self, background: &Background, url: &'a str) -> Result<(Bucket, &'a str)> {
        let (scheme, path) = url
            .split_once("://")
            .filter(|_| Service::of(url).is_some())
            .ok_or_else(|| unknown_scheme(url))?;
        self.allowed.check(url)?;
        let (name, key) = path.split_once('/').unwrap_or((path, ""));
        let bucket = background.bucket(&format!("{scheme}://{name}"))?;
        // The library would take a key with a slash at one of its ends for the key without it.
        if key.is_empty() || bucket.path(key)?.as_ref() != key {
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{url}\" names no object"))
                .with_hint(
                    "A pattern names the objects in a folder, as in 's3://bucket/data/**/*.parquet'.",
                ));
        }
        Ok((bucket, key))
    }
}

impl Urls for UrlFiles {
    fn expand(&self, url: &str, governor: &Governor) -> Result<Vec<String>> {
        if web::is_web(url) || !url.contains(['*', '?', '[']) {
            return Ok(vec![url.to_owned()]);
        }
        let background = Background::get()?;
        let (bucket, key) = self.locate(&background, url)?;
        let root = &url[..url.len() - key.len()];
        let fixed = &key[..key.find(['*', '?', '[']).unwrap_or(key.len())];
        let folder = fixed.rsplit_once('/').map_or("", |(folder, _)| folder).to_owned();
        let is_recursive = key[fixed.len()..].contains('/') || key.contains("**");
        let is_wanted = orrery_files::matcher(key)?;
        let listing = async move { bucket.keys(&folder, is_recursive, is_wanted, MATCH_COUNT_MAX + 1).await };
        let mut keys = background.run(listing, governor)?;
        // As among local files, an object with just this name is not taken for a pattern.
        if keys.iter().any(|found| found == key) {
            return Ok(vec![url.to_owned()]);
        }
        if keys.len() > MATCH_COUNT_MAX {
            let message = format!("more than {MATCH_COUNT_MAX} objects match \"{url}\"");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        keys.sort();
        Ok(keys.into_iter().map(|key| format!("{root}{key}")).collect())
    }

    fn open(&self, url: &str, governor: &Arc<Governor>) -> Result<Opened> {
        let background = Background::get()?;
        if web::is_web(url) {
            return web::open(background, &self.allowed, url, governor);
        }
        let (bucket, key) = self.locate(&background, url)?;
        let asked = (bucket.clone(), key.to_owned());
        let described = background.run(
            async move {
                let (bucket, key) = asked;
                bucket.describe(&key).await
            },
            governor,
        )?;
        let described = described.ok_or_else(|| absent(url))?;
        Ok(Opened::Ranges(Box::new(Object {
            background,
            bucket,
            described,
            url: url.to_owned(),
            governor: governor.clone(),
        })))
    }

    fn create(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileSink>> {
        if web::is_web(url) {
            return Err(Error::unsupported("writing to a web server"));
        }
        let background = Background::get()?;
        let (bucket, key) = self.locate(&background, url)?;
        Ok(Box::new(upload::Upload::new(background, bucket, key, governor.clone())))
    }
}

impl RangeReader for Object {
    fn byte_count(&self) -> u64 {
        self.described.size
    }

    fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
        let bucket = self.bucket.clone();
        let described = self.described.clone();
        let bytes = self
            .background
            .run(async move { bucket.get_unchanged(&described, range).await }, &self.governor)?;
        bytes.map(Vec::from).ok_or_else(|| changed(&self.url))
    }
}

fn unknown_scheme(url: &str) -> Error {
    Error::unsupported(format!("a URL of this kind as a file (\"{url}\")"))
        .with_hint("A URL begins with s3://, gs://, az://, https:// or http://.")
}

fn absent(url: &str) -> Error {
    Error::new(
        SqlState::UNDEFINED_FILE,
        format!("could not open file \"{url}\" for reading: it does not exist"),
    )
}

fn changed(url: &str) -> Error {
    Error::new(SqlState::IO_ERROR, format!("\"{url}\" has changed while it was read"))
}
