//! A statement's rows as JSON or CSV, with the status and the headers. It is finished before the commit, so its errors undo a write.

use crate::error::{Code, error_json, error_status};
use crate::plan::{Output, Paging, Plan};
use crate::request::{Media, Method, Request};
use orrery_base::{Error, Result};
use orrery_engine::{Field, Tag};
use orrery_expr::functions::write_json;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::json::quote;
use orrery_types::text::{self, FormatSettings};
use serde::{Deserialize, Serialize};

/// A response without its body.
#[derive(Deserialize, Serialize)]
pub struct Head {
    pub status: u16,
    pub headers: Vec<(String, String)>,
}

/// Takes [`Encoder::begin`], the rows, and [`Encoder::end`].
pub struct Encoder<'a> {
    request: &'a Request,
    output: Output,
    body: String,
    /// The rows that the statement has returned or changed.
    row_count: u64,
}

impl<'a> Encoder<'a> {
    pub fn new(request: &'a Request, plan: &Plan) -> Self {
        Encoder { request, output: plan.output, body: String::new(), row_count: 0 }
    }

    pub fn byte_count(&self) -> usize {
        self.body.len()
    }

    pub fn begin(&mut self, fields: &[Field]) {
        if self.request.media == Media::Csv {
            self.body = Vec::from_iter(fields.iter().map(|it| csv_cell(it.name.clone()))).join(",");
        }
    }

    pub fn row(&mut self, fields: &[Field], format: FormatSettings, batch: &Batch, row: usize) -> Result<()> {
        self.row_count += 1;
        if self.output.paging == Paging::InEncoder
            && self.page_length(self.row_count) == self.page_length(self.row_count - 1)
        {
            return Ok(());
        }
        let (is_csv, body) = (self.request.media == Media::Csv, &mut self.body);
        let is_object = !(is_csv || self.output.is_scalar && fields.len() == 1);
        body.extend((!body.is_empty()).then_some(if is_csv { '\n' } else { ',' }));
        body.extend(is_object.then_some('{'));
        for (index, (field, column)) in fields.iter().zip(&batch.columns).enumerate() {
            body.push_str(if index > 0 { "," } else { "" });
            if is_object {
                quote(body, &field.name);
                body.push(':');
            }
            let value = datum_at(&**column, field.ty, row)?;
            if !is_csv {
                write_json(body, &value, field.ty, format);
            } else if !value.is_null() {
                body.push_str(&csv_cell(text::format(&value, field.ty, format)));
            }
        }
        body.extend(is_object.then_some('}'));
        Ok(())
    }

    pub fn end(&mut self, tag: &Tag) {
        self.row_count = self.row_count.max(tag.row_count.unwrap_or(0));
    }

    /// Whether the rows that were seen do not tell how many there are on all pages.
    pub fn needs_total(&self) -> bool {
        let Output { page, paging, .. } = self.output;
        paging == Paging::CountOnly
            || page.limit == Some(self.row_count)
            || self.row_count == 0 && page.offset > 0
    }

    /// `total` is the result of [`Plan::count`], if it was run. Errors: PGRST103, PGRST115, PGRST116, PGRST124.
    pub fn finish(self, total: Option<u64>) -> Result<(Head, String)> {
        let (request, Output { page, paging, is_single, is_void, .. }) = (self.request, self.output);
        let skipped = if paging == Paging::InStatement { page.offset } else { 0 };
        let total = total.unwrap_or(skipped.saturating_add(self.row_count));
        let length = self.page_length(total);
        match self.check(length, total) {
            Err(error) if request.is_read() && error_status(&error, false) == Some(416) => {
                return Ok(beyond_the_rows(&error, total));
            }
            checked => checked?,
        }
        let has_body = if request.is_write() { request.prefer.representation } else { !is_void };
        let is_insert = request.is_write() && request.method == Method::Post;
        let status = match has_body {
            _ if is_insert => 201,
            false => 204,
            true if request.prefer.count && length < total => 206,
            true => 200,
        };
        let has_range = length > 0 && !is_insert && request.method != Method::Delete;
        let range =
            if has_range { format!("{}-{}", page.offset, page.offset + length - 1) } else { "*".to_owned() };
        let range = if request.prefer.count { format!("{range}/{total}") } else { range + "/*" };
        let (kind, body) = match request.media {
            Media::Csv => ("text/csv", self.body),
            Media::Object => ("application/vnd.pgrst.object+json", self.body),
            Media::Array if is_single && length == 0 => ("application/json", "null".to_owned()),
            Media::Array if is_single => ("application/json", self.body),
            Media::Array => ("application/json", format!("[{}]", self.body)),
        };
        let mut headers = vec![("content-range".to_owned(), range)];
        headers.extend(has_body.then(|| ("content-type".to_owned(), format!("{kind}; charset=utf-8"))));
        if !request.prefer.applied.is_empty() {
            headers.push(("preference-applied".to_owned(), request.prefer.applied.join(", ")));
        }
        Ok((Head { status, headers }, if has_body { body } else { String::new() }))
    }

    /// How many of so many rows are on the page.
    fn page_length(&self, total: u64) -> u64 {
        total.saturating_sub(self.output.page.offset).min(self.output.page.limit.unwrap_or(u64::MAX))
    }

    fn check(&self, length: u64, total: u64) -> Result<()> {
        let request = self.request;
        let (error, count) = if request.method == Method::Put && total != 1 {
            (Code::PutKey.error("the body's primary key differs from the filters"), total)
        } else if !request.is_read() && request.prefer.max_affected.is_some_and(|it| total > it) {
            (Code::MaxAffected.error("the request affects more rows than max-affected allows"), total)
        } else if request.media == Media::Object && length != 1 {
            (Code::NotOneRow.error("a single object needs exactly one row"), length)
        } else if request.prefer.count && self.output.page.offset > total {
            (Code::Range.error("the offset is beyond the last row"), total)
        } else {
            return Ok(());
        };
        // Clients look for these words to tell no row from several.
        Err(error.with_detail(format!("The result contains {count} rows")))
    }
}

/// Unlike other errors, it says in a header how many rows there are.
fn beyond_the_rows(error: &Error, total: u64) -> (Head, String) {
    let headers = vec![
        ("content-range".to_owned(), format!("*/{total}")),
        ("content-type".to_owned(), "application/json; charset=utf-8".to_owned()),
    ];
    (Head { status: 416, headers }, error_json(error).to_string())
}

fn csv_cell(text: String) -> String {
    if text.is_empty() || text.contains([',', '"', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
}
