//! A request's method, path and headers.

use crate::error::Code;
use orrery_base::{Error, Result};
use serde::{Deserialize, Serialize};

/// What does not depend on the catalog. A cluster's follower passes it to the leader.
#[derive(Deserialize, Serialize)]
pub struct Request {
    pub(crate) method: Method,
    pub(crate) schema: String,
    pub(crate) name: String,
    pub(crate) is_call: bool,
    pub(crate) pairs: Vec<(String, String)>,
    pub(crate) media: Media,
    pub(crate) prefer: Preferences,
    /// The header `Range`: the first row, and the one after the last.
    pub(crate) range: (u64, Option<u64>),
    pub(crate) body: String,
    /// The most rows that a read, a call or an embedding returns.
    pub max_rows: Option<u64>,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) enum Method {
    Get,
    Head,
    Post,
    Put,
    Patch,
    Delete,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) enum Media {
    Array,
    Object,
    Csv,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) enum Resolution {
    Merge,
    Ignore,
}

/// The header `Prefer`.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Preferences {
    pub(crate) representation: bool,
    pub(crate) count: bool,
    pub(crate) defaults: bool,
    pub(crate) resolution: Option<Resolution>,
    pub(crate) max_affected: Option<u64>,
    timezone: Option<String>,
    pub(crate) applied: Vec<String>,
}

impl Request {
    /// `target` is the URL after `/rest/v1/`. `header` takes a name in lower case, and joins repeated values with commas. The first of
    /// `schemas` is the default. Errors: PostgREST's; 0A000.
    pub fn parse(
        method: &str,
        target: &str,
        header: impl Fn(&str) -> Option<String>,
        body: Vec<u8>,
        schemas: &[String],
    ) -> Result<Request> {
        let method = match method {
            "GET" => Method::Get,
            "HEAD" => Method::Head,
            "POST" => Method::Post,
            "PUT" => Method::Put,
            "PATCH" => Method::Patch,
            "DELETE" => Method::Delete,
            _ => return Err(Code::Method.error(format!("the method {method} is not supported"))),
        };
        let is_read = matches!(method, Method::Get | Method::Head);
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if path.is_empty() {
            return Err(Error::unsupported("an OpenAPI description of the tables"));
        }
        let profile = header(if is_read { "accept-profile" } else { "content-profile" });
        let schema = schemas.iter().find(|it| profile.as_ref().is_none_or(|asked| asked == *it));
        let schema = schema.ok_or_else(|| {
            Code::Schema.error(format!("the schema must be one of: {}", schemas.join(", ")))
        })?;
        if let Some(kind) =
            header("content-type").filter(|it| !body.is_empty() && !it.starts_with("application/json"))
        {
            return Err(
                Error::unsupported(format!("a body of the type {kind}")).with_hint("Send application/json.")
            );
        }
        Ok(Request {
            method,
            schema: schema.clone(),
            name: decoded(path.strip_prefix("rpc/").unwrap_or(path))?,
            is_call: path.starts_with("rpc/"),
            pairs: query_pairs(query)?,
            media: header("accept").map_or(Ok(Media::Array), |it| media(&it))?,
            prefer: Preferences::parse(&header("prefer").unwrap_or_default())?,
            range: header("range").map_or(Ok((0, None)), |it| range(&it))?,
            body: String::from_utf8(body).map_err(|_| Code::Body.error("the body is not UTF-8"))?,
            max_rows: None,
        })
    }

    /// The settings of its session.
    pub fn settings(&self) -> Vec<(String, String)> {
        let settings = [
            ("default_transaction_read_only", self.is_read().then_some("on")),
            // The page and the count are two statements, which must see the same rows.
            (
                "default_transaction_isolation",
                (self.is_read() && self.prefer.count).then_some("repeatable read"),
            ),
            ("timezone", self.prefer.timezone.as_deref()),
        ];
        settings.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))).collect()
    }

    /// What the time to plan it grows with.
    pub fn byte_count(&self) -> usize {
        self.body.len() + self.pairs.iter().map(|it| it.0.len() + it.1.len()).sum::<usize>()
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self.method, Method::Get | Method::Head)
    }

    pub(crate) fn is_write(&self) -> bool {
        !self.is_read() && !self.is_call
    }
}

/// The names and values of a query string. Errors: PGRST100.
pub fn query_pairs(query: &str) -> Result<Vec<(String, String)>> {
    let query = query.replace('+', " ");
    let pairs = query.split('&').filter(|it| !it.is_empty()).map(|it| it.split_once('=').unwrap_or((it, "")));
    pairs.map(|(name, value)| Ok((decoded(name)?, decoded(value)?))).collect()
}

/// In the catalog's names, NUL separates the schema.
fn decoded(text: &str) -> Result<String> {
    let text = percent_encoding::percent_decode_str(text).decode_utf8().ok().filter(|it| !it.contains('\0'));
    text.map(String::from).ok_or_else(|| Code::Syntax.error("the URL must be UTF-8 without NUL"))
}

fn media(accepted: &str) -> Result<Media> {
    let known = |item: &str| match item.split(';').next()?.trim() {
        _ if item.contains("nulls=stripped") => None,
        "*/*" | "application/*" | "application/json" | "application/vnd.pgrst.array+json" => {
            Some(Media::Array)
        }
        "application/vnd.pgrst.object+json" | "application/vnd.pgrst.object" => Some(Media::Object),
        "text/csv" => Some(Media::Csv),
        _ => None,
    };
    accepted
        .split(',')
        .find_map(known)
        .ok_or_else(|| Code::MediaType.error(format!("none of these media types is supported: {accepted}")))
}

fn range(text: &str) -> Result<(u64, Option<u64>)> {
    let parse = || {
        let (first, last) = text.trim_start_matches("items=").split_once('-')?;
        let first = first.parse().ok()?;
        match last {
            "" => Some((first, None)),
            _ => Some((first, last.parse::<u64>().ok().filter(|it| *it >= first)?.checked_add(1))),
        }
    };
    parse().ok_or_else(|| Code::Range.error(format!("invalid range: {text}")))
}

impl Preferences {
    fn parse(text: &str) -> Result<Preferences> {
        let mut prefer = Preferences::default();
        for item in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
            let invalid = || Code::Preference.error(format!("the preference `{item}` is not supported"));
            match item.split_once('=').unwrap_or((item, "")) {
                ("return", "representation") => prefer.representation = true,
                ("count", "exact" | "planned" | "estimated") => prefer.count = true,
                ("missing", "default") => prefer.defaults = true,
                ("resolution", "merge-duplicates") => prefer.resolution = Some(Resolution::Merge),
                ("resolution", "ignore-duplicates") => prefer.resolution = Some(Resolution::Ignore),
                ("max-affected", count) => prefer.max_affected = Some(count.parse().map_err(|_| invalid())?),
                ("timezone", name) => prefer.timezone = Some(name.to_owned()),
                ("return", "minimal")
                | ("missing", "null")
                | ("tx", "commit")
                | ("handling", "strict" | "lenient") => {}
                // Ignoring `tx=rollback` would commit a dry run.
                ("tx" | "return" | "resolution" | "params", _) => return Err(invalid()),
                _ if text.contains("handling=strict") => return Err(invalid()),
                _ => continue,
            }
            prefer.applied.push(item.to_owned());
        }
        Ok(prefer)
    }
}
