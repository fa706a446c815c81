//! `/rest/v1`: PostgREST's interface, under the token's role.

use super::{Job, header, refusal};
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::auth::{Bearer, Grant};
use crate::http::Visit;
use crate::http::request::{self, BODY_BYTES_MAX, Work};
use crate::http::sink::{FirstValue, Sink, check_document};
use crate::http::statements::{Caller, Params, RequestSession};
use crate::http::tokens::authorization;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::Response;
use orrery_base::{Error, Result};
use orrery_engine::{Field, Notice, Rows, Tag, TaskRunner};
use orrery_rest::{Encoder, Head, Plan, error_json, error_status};
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
use serde::Deserialize;
use std::collections::BTreeMap;

pub(super) const PREFIX: &str = "/rest/v1/";

/// The section `[rest]` of the configuration.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RestConfig {
    /// The schemas that are served; the first is the default.
    pub schemas: Vec<String>,
    /// For requests whose token names none.
    pub database: Option<String>,
    /// The role of requests without a token.
    pub anonymous_role: Option<String>,
    pub max_rows: Option<u64>,
}

impl Default for RestConfig {
    fn default() -> Self {
        RestConfig {
            schemas: vec!["public".to_owned()],
            database: None,
            anonymous_role: None,
            max_rows: None,
        }
    }
}

pub(super) async fn answer(visit: Visit, request: Request) -> Response {
    let is_anonymous = !["authorization", "apikey"].iter().any(|it| request.headers().contains_key(*it));
    run(&visit, request, is_anonymous)
        .await
        .unwrap_or_else(|it| refusal(&it, error_status(&it, is_anonymous), error_json(&it)))
}

async fn run(visit: &Visit, request: Request, is_anonymous: bool) -> Result<Response> {
    let (loaded, (parts, body)) = (visit.server.loaded(), request.into_parts());
    let (config, headers) = (&loaded.config.rest, &parts.headers);
    let proof = match config.anonymous_role.as_ref().filter(|_| is_anonymous) {
        Some(role) => (anonymous(role), Attempt::new(&visit.peer, Protocol::Rest, "anonymous")),
        None => {
            visit
                .bearer(
                    Protocol::Rest,
                    authorization(headers, "bearer").or_else(|| header(headers, "apikey")),
                )
                .await?
        }
    };
    let mut caller = Caller::verified(visit, proof, headers);
    let body = request::bytes(&visit.server, Request::new(body), BODY_BYTES_MAX).await?;
    let target =
        parts.uri.path_and_query().and_then(|it| it.as_str().strip_prefix(PREFIX)).unwrap_or_default();
    let joined = |name: &str| {
        headers
            .get_all(name)
            .iter()
            .map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned())
            .reduce(|all, it| all + "," + &it)
    };
    let mut request =
        orrery_rest::Request::parse(parts.method.as_str(), target, joined, body, &config.schemas)?;
    request.max_rows = config.max_rows;
    let database = caller.bearer.database.as_ref().or(config.database.as_ref()).cloned();
    let mut work = Work { database, settings: request.settings(), ..Work::default() };
    match &mut caller.bearer.grant {
        Some(grant) => grant.request = request_settings(&parts),
        None => work.settings.extend(request_settings(&parts)),
    }
    response(caller.run(Job::Rest(request), work).await?)
        .ok_or_else(|| Error::internal("a malformed REST response"))
}

/// The settings in which PostgREST shows a request to policies and functions. The headers with the token are left out.
fn request_settings(request: &Parts) -> BTreeMap<String, String> {
    let mut headers = BTreeMap::new();
    let mut cookies = BTreeMap::new();
    for (name, value) in &request.headers {
        let value = String::from_utf8_lossy(value.as_bytes());
        match name.as_str() {
            "authorization" | "apikey" => {}
            "cookie" => {
                let pairs = value.split(';').filter_map(|pair| pair.trim().split_once('='));
                cookies.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
            }
            name => {
                headers.insert(name, value);
            }
        }
    }
    let path = request.uri.path().strip_prefix(PREFIX).unwrap_or_default().trim_start_matches('/');
    BTreeMap::from([
        ("request.method".to_owned(), request.method.to_string()),
        ("request.path".to_owned(), format!("/{path}")),
        ("request.headers".to_owned(), serde_json::json!(headers).to_string()),
        ("request.cookies".to_owned(), serde_json::json!(cookies).to_string()),
    ])
}

fn anonymous(role: &str) -> Bearer {
    let grant = Grant {
        claims: serde_json::json!({ "role": role }).to_string(),
        is_assumed_role: true,
        ..Grant::default()
    };
    Bearer { user: Some(role.to_owned()), database: None, grant: Some(grant) }
}

/// See [`RequestSession::run_rest`].
fn response(mut body: String) -> Option<Response> {
    let Head { status, headers } = serde_json::from_str(&body.split_off(body.rfind('\n')?)).ok()?;
    headers
        .into_iter()
        .fold(Response::builder().status(status), |it, (name, value)| it.header(name, value))
        .body(body.into())
        .ok()
}

impl RequestSession {
    pub(in crate::http) async fn plan_rest(&mut self, request: &orrery_rest::Request) -> Result<Plan> {
        let catalog = self.served.host.run(self.served.session.catalog()).await?;
        self.served.session.off_thread(request.byte_count(), || Plan::new(request, &catalog))
    }

    /// Returns the body and a last line with the [`Head`], since a cluster's leader answers with one text.
    pub(super) async fn run_rest(&mut self, request: &orrery_rest::Request) -> Result<String> {
        let plan = self.plan_rest(request).await?;
        let (mut encoder, mut total) = (Encoder::new(request, &plan), FirstValue::default());
        self.one(
            &with_builtin_hint(&plan.statement.sql),
            Params::Values(plan.statement.params),
            false,
            &mut encoder,
        )
        .await?;
        if let Some(count) = plan.count.filter(|_| encoder.needs_total()) {
            self.one(&with_builtin_hint(&count.sql), Params::Values(count.params), false, &mut total).await?;
        }
        let (head, body) = encoder.finish(if let Some(Datum::Int8(total)) = total.0 {
            total.try_into().ok()
        } else {
            None
        })?;
        Ok(body + "\n" + &serde_json::to_string(&head).expect("it has only texts and a number"))
    }
}

impl Sink for Encoder<'_> {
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
