//! From a request to SQL. The statement returns plain rows, and only embedded resources are made JSON by SQL. So a read by key is the
//! statement that one would write by hand, and takes the engine's fast path.

mod call;
mod conditions;
mod select;
mod write;

use crate::error::Code;
use crate::relations::{Relation, Schema};
use crate::request::{Media, Method, Request};
use crate::syntax::{Query, QueryString};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};

/// The alias of the resource that the path names.
const ROOT: &str = "t0";

pub struct Statement {
    pub sql: String,
    pub params: Vec<Datum>,
}

pub struct Plan {
    pub statement: Statement,
    /// Counts the rows of all pages. Run it if [`crate::Encoder::needs_total`].
    pub count: Option<Statement>,
    pub(crate) output: Output,
}

/// How the statement's rows become the response.
#[derive(Clone, Copy, Default)]
pub(crate) struct Output {
    pub(crate) page: Page,
    pub(crate) paging: Paging,
    /// A row is its only value, not an object.
    pub(crate) is_scalar: bool,
    /// The result is one row, not a list.
    pub(crate) is_single: bool,
    pub(crate) is_void: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Page {
    pub(crate) offset: u64,
    pub(crate) limit: Option<u64>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Paging {
    /// The statement returns all rows, and the encoder picks the page. A function so runs once, and to its end.
    #[default]
    InEncoder,
    InStatement,
    /// The statement returns no rows, and only the count matters.
    CountOnly,
}

/// Builds one statement.
struct Builder<'a> {
    request: &'a Request,
    schema: Schema<'a>,
    params: Vec<Datum>,
    subquery_count: usize,
    /// The root's columns that were read. A write returns no others, since the role may lack the privilege.
    used_columns: BTreeSet<&'a str>,
}

/// A relation in FROM.
struct Source<'a> {
    relation: Relation<'a>,
    alias: String,
}

/// A JSON object whose values keep all their digits.
type Object<'a> = BTreeMap<String, &'a RawValue>;

impl Plan {
    /// Errors: PostgREST's; 0A000, 42703, 54000.
    pub fn new(request: &Request, catalog: &Catalog) -> Result<Plan> {
        let (parsed, schema) = (QueryString::parse(request)?, Schema { catalog, name: &request.schema });
        let mut builder =
            Builder { request, schema, params: Vec::new(), subquery_count: 0, used_columns: BTreeSet::new() };
        if request.is_call {
            return builder.call(&parsed);
        }
        let root = Source { relation: schema.relation(&request.name)?, alias: ROOT.to_owned() };
        if request.is_read() { builder.read(&root, &parsed.query) } else { builder.write(&root, parsed) }
    }
}

impl<'a> Builder<'a> {
    fn read(&mut self, root: &Source<'a>, query: &Query) -> Result<Plan> {
        let (request, page, from) =
            (self.request, self.root_page(query), format!("{} {ROOT}", root.relation.sql));
        let (paging, selected) = match request.prefer.count {
            true if self.is_aggregated(root, query) => (Paging::InEncoder, Page::default()),
            true if request.method == Method::Head && request.media != Media::Object => {
                (Paging::CountOnly, Page { offset: 0, limit: Some(0) })
            }
            _ => (Paging::InStatement, page),
        };
        let sql = self.select(root, &from, Vec::new(), query, selected)?.sql;
        let (statement, mut count) = (self.finish(sql), None);
        if request.prefer.count && paging != Paging::InEncoder {
            let filter = self.where_clause(root, Vec::new(), query)?;
            count = Some(self.finish(format!("SELECT count(*) FROM {from}{filter}")));
        }
        Ok(Plan { statement, count, output: Output { page, paging, ..Output::default() } })
    }

    /// The rows that `offset`, `limit`, the header `Range` and `max_rows` all allow.
    fn root_page(&self, query: &Query) -> Page {
        let (first, end) = self.request.range;
        let offset = query.offset.max(first);
        let ends = query.limit.map(|it| it.saturating_add(query.offset)).into_iter().chain(end);
        Page { offset, limit: ends.map(|it| it.saturating_sub(offset)).chain(self.request.max_rows).min() }
    }

    /// The placeholder of a value, which is read as a literal in that place would be.
    fn param(&mut self, text: &str) -> String {
        self.params.push(Datum::Text(text.into()));
        format!("${}", self.params.len())
    }

    /// A JSON value as one of the type. `None` if SQL must read it: an array, an object, or a string that is no valid text.
    fn scalar(&mut self, value: &RawValue, ty: Option<SqlType>) -> Option<String> {
        let text = value.get();
        Some(match text.as_bytes()[0] {
            b'n' => "NULL".to_owned(),
            _ if is_json(ty) => self.param(text),
            b'"' => self.param(&json::<String>(text).ok().filter(|it| !it.contains('\0'))?),
            b'[' | b'{' => return None,
            _ => self.param(text),
        })
    }

    fn finish(&mut self, sql: String) -> Statement {
        Statement { sql, params: std::mem::take(&mut self.params) }
    }
}

fn json<'a, T: serde::Deserialize<'a>>(text: &'a str) -> Result<T> {
    serde_json::from_str(text).map_err(|error| Code::Body.error(format!("invalid body: {error}")))
}

fn is_json(ty: Option<SqlType>) -> bool {
    matches!(ty, Some(SqlType::Json | SqlType::Jsonb))
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

/// Nothing if there are no items.
fn clause(start: &str, items: &[String], separator: &str) -> String {
    if items.is_empty() { String::new() } else { format!(" {start} {}", items.join(separator)) }
}
