//! The arguments of a route: gathered from its path, its query string and a JSON body, and checked against its declaration.

use super::request::{self, RowForm, Work, malformed};
use super::routes::{PREFIX, Route};
use crate::assist::Sql;
use crate::server::Server;
use axum::extract::Request;
use axum::http::{Method, Uri};
use orrery_base::Result;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

const BODY_BYTES_MAX: usize = 1 << 20;

pub(super) struct Argument {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) about: &'static str,
    pub(super) is_required: bool,
}

/// A checked value of any kind but `Text` can be written into a statement as it is.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Text,
    Count,
    Boolean,
    OneOf(&'static [&'static str]),
}

pub(super) struct Arguments(BTreeMap<&'static str, String>);

impl Arguments {
    /// Errors: 08P01, 54000.
    pub(super) async fn read(route: &Route, server: &Server, request: Request) -> Result<Arguments> {
        let (uri, has_body) = (request.uri().clone(), request.method() != Method::GET);
        let bytes = request::bytes(server, request, BODY_BYTES_MAX).await?;
        let body = if has_body && !bytes.is_empty() { request::parse(server, &bytes)? } else { Map::new() };
        Arguments::new(route, &uri, body)
    }

    /// Errors: 08P01.
    pub(super) fn new(route: &Route, uri: &Uri, body: Map<String, Value>) -> Result<Arguments> {
        let mut arguments = Arguments(BTreeMap::new());
        let path = uri.path().strip_prefix(PREFIX).unwrap_or_default();
        for (pattern, segment) in route.method_and_path().1.split('/').zip(path.split('/')) {
            if pattern.starts_with('{') {
                arguments.add(route, pattern.trim_matches(['{', '}']), decoded(segment)?)?;
            }
        }
        for pair in uri.query().unwrap_or_default().replace('+', " ").split_terminator('&') {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            arguments.add(route, &decoded(name)?, decoded(value)?)?;
        }
        for (name, value) in body {
            match value {
                Value::Null => {}
                Value::String(text) => arguments.add(route, &name, text)?,
                Value::Bool(_) | Value::Number(_) => arguments.add(route, &name, value.to_string())?,
                _ => return Err(malformed(format!("`{name}` cannot be a list or an object"))),
            }
        }
        match route.arguments.iter().find(|it| it.is_required && arguments.get(it.name).is_none()) {
            Some(missing) => Err(malformed(format!("missing argument `{}`", missing.name))),
            None => Ok(arguments),
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn required(&self, name: &str) -> &str {
        self.get(name).expect("the route declares it as required")
    }

    /// Work in the database and with the form of rows that the request names.
    pub(super) fn work(&self, statements: Vec<Sql>) -> Work {
        let rows = match self.get("rows") {
            Some("arrays") => RowForm::Arrays,
            Some("texts") => RowForm::Texts,
            _ => RowForm::Objects,
        };
        let statements = statements.into_iter().map(Into::into).collect();
        Work { database: self.get("database").map(str::to_owned), statements, rows, ..Work::default() }
    }

    fn add(&mut self, route: &Route, name: &str, value: String) -> Result<()> {
        let declared = route.all_arguments().find(|it| it.name == name);
        let declared = declared.ok_or_else(|| malformed(format!("unknown argument `{name}`")))?;
        let (fits, expected) = match declared.kind {
            Kind::Text => (!value.contains('\0'), "a text without NUL".to_owned()),
            Kind::Count => (value.parse::<u64>().is_ok(), "a whole number".to_owned()),
            Kind::Boolean => (value.parse::<bool>().is_ok(), "true or false".to_owned()),
            Kind::OneOf(words) => (words.contains(&value.as_str()), words.join(" or ")),
        };
        if !fits {
            return Err(malformed(format!("`{name}` must be {expected}")));
        }
        self.0
            .insert(declared.name, value)
            .map_or(Ok(()), |_| Err(malformed(format!("`{name}` is given twice"))))
    }
}

fn decoded(text: &str) -> Result<String> {
    percent_encoding::percent_decode_str(text).decode_utf8().map(Into::into).map_err(malformed)
}
