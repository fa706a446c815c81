//! `POST /sql`, as Neon's serverless driver sends it.

use super::{Job, header, refusal};
use crate::auth::protocol::Protocol;
use crate::http::request::{self, BODY_BYTES_MAX, Statement, Work};
use crate::http::sink::{Sink, check_document};
use crate::http::statements::{Caller, Params, RequestSession};
use crate::http::tokens::authorization;
use crate::http::{JSON, Visit};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use orrery_base::{Error, Result};
use orrery_engine::{Field, Notice, Rows, Tag};
use orrery_neon::{ConnectionString, Encoder, Shape, error_json};
use orrery_types::columns::Batch;

pub(super) async fn answer(visit: Visit, request: Request) -> Response {
    match run(&visit, request).await {
        Ok(results) => ([(CONTENT_TYPE, JSON)], results).into_response(),
        Err(error) => refusal(&error, Some(400), error_json(&error)),
    }
}

async fn run(visit: &Visit, mut request: Request) -> Result<String> {
    let headers = std::mem::take(request.headers_mut());
    let ConnectionString { user, password, database, settings } =
        ConnectionString::parse(header(&headers, "neon-connection-string").unwrap_or_default())?;
    let database = Some(database).filter(|it| !it.is_empty());
    let mut caller = match authorization(&headers, "bearer") {
        None => {
            visit
                .caller_by_password(
                    Protocol::Neon,
                    password,
                    (&user, database.as_ref().unwrap_or(&user)),
                    &headers,
                )
                .await?
        }
        token => Caller::verified(visit, visit.bearer(Protocol::Neon, token).await?, &headers),
    };
    if !user.is_empty() && caller.bearer.user.as_ref() != Some(&user) {
        return Err(Error::denied("the token is not for the role of the connection string"));
    }
    let body = request::bytes(&visit.server, request, BODY_BYTES_MAX).await?;
    let parsed = request::off_thread(&visit.server, body.len(), || {
        orrery_neon::Request::parse(|name| header(&headers, name), &body)
    })?;
    let statements =
        parsed.queries.into_iter().map(|it| Statement { sql: it.query, params: it.params }).collect();
    let work =
        Work { database, settings: [settings, parsed.settings].concat(), statements, ..Work::default() };
    caller.run(Job::Neon(parsed.shape), work).await
}

impl RequestSession {
    pub(super) async fn run_neon(&mut self, shape: Shape, statements: &[Statement]) -> Result<String> {
        let mut encoder = Encoder::new(shape);
        for statement in statements {
            self.one(&statement.sql, Params::Of(statement), !shape.is_batch, &mut encoder).await?;
        }
        Ok(encoder.finish())
    }
}

impl Sink for Encoder {
    fn begin(&mut self, fields: &[Field]) -> Result<()> {
        Encoder::begin(self, fields);
        check_document(self.byte_count())
    }

    async fn rows(&mut self, of: &mut Rows, batch: &Batch) -> Result<()> {
        for row in 0..batch.row_count {
            self.row(of.fields(), of.format(), batch, row)?;
            check_document(self.byte_count())?;
        }
        Ok(())
    }

    fn end(&mut self, tag: &Tag, _notices: &[Notice]) {
        Encoder::end(self, tag);
    }
}
