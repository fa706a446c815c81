//! InfluxDB's write routes, and Prometheus remote write.

use super::{Job, header, refusal};
use crate::auth::protocol::Protocol;
use crate::http::Visit;
use crate::http::request::{self, BODY_BYTES_MAX, Work, malformed};
use crate::http::sink::FirstValue;
use crate::http::statements::{Caller, Params, RequestSession};
use crate::http::tokens::authorization;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use orrery_base::{Duty, Error, Result, SqlState};
use orrery_engine::TaskRunner;
use orrery_ingest::{Batch, Compression, Format, Payload, Precision, Skipped, TableRows};
use orrery_types::builtin_hint::with_builtin_hint;

pub(super) const PROMETHEUS_PATH: &str = "/prometheus/write";
/// A table needs up to three definitions, and other requests may race for each.
const DEFINITION_ATTEMPT_COUNT: usize = 10;

pub(super) async fn ping(_: Visit, _: Request) -> Response {
    (StatusCode::NO_CONTENT, [("x-influxdb-version", concat!("orrery-", env!("CARGO_PKG_VERSION")))])
        .into_response()
}

pub(super) async fn refuse_query(_: Visit, _: Request) -> Response {
    refuse(&Error::unsupported("a query in Flux or InfluxQL"), None)
}

pub(super) async fn answer(visit: Visit, request: Request) -> Response {
    if header(request.headers(), "content-type").is_some_and(|it| it.contains("io.prometheus.write.v2")) {
        return refuse(&Error::unsupported("remote write 2.0"), Some(415));
    }
    let Err(error) = write(&visit, request).await else { return StatusCode::NO_CONTENT.into_response() };
    let status = match &error.code().0 {
        // Clients split a batch after 413, send it again after 503, and drop it after 400.
        b"54000" => Some(413),
        [b'4', b'0', ..] | b"55P03" | b"57014" | b"25006" | b"08007" => Some(503),
        _ => None,
    };
    refuse(&error, status)
}

/// InfluxDB's clients read `message` or, those of version 1, `error`.
fn refuse(error: &Error, status: Option<u16>) -> Response {
    refusal(
        error,
        status,
        serde_json::json!({ "code": error.code().as_str(), "message": error.message(), "error": error.message() }),
    )
}

async fn write(visit: &Visit, mut request: Request) -> Result<()> {
    let headers = std::mem::take(request.headers_mut());
    let pairs = orrery_rest::query_pairs(request.uri().query().unwrap_or_default())
        .map_err(|it| malformed(it.message()))?;
    let argument = |name| pairs.iter().find(|it| it.0 == name).map(|it| it.1.as_str());
    let database = ["bucket", "db", "database"].into_iter().find_map(argument);
    let (protocol, format, encoding) = match request.uri().path() {
        PROMETHEUS_PATH => (Protocol::Prometheus, Format::Prometheus, "snappy"),
        _ => (
            Protocol::Influx,
            Format::Lines(Precision::parse(argument("precision").unwrap_or_default())?),
            "identity",
        ),
    };
    let compression = Compression::parse(header(&headers, "content-encoding").unwrap_or(encoding))?;
    let mut caller = caller(visit, protocol, &headers, database).await?;
    let bytes = request::bytes(&visit.server, request, BODY_BYTES_MAX).await?;
    let work = Work { database: database.map(str::to_owned), ..Work::default() };
    // The job succeeds, since its other points are committed. It says what was left out.
    let left_out = caller.run(Job::Ingest(Payload { format, compression, bytes }), work).await?;
    if left_out.is_empty() { Ok(()) } else { Err(Error::new(SqlState::DATA_EXCEPTION, left_out)) }
}

async fn caller(
    visit: &Visit,
    protocol: Protocol,
    headers: &HeaderMap,
    database: Option<&str>,
) -> Result<Caller> {
    let basic = authorization(headers, "basic")
        .and_then(|it| String::from_utf8(BASE64_STANDARD.decode(it).ok()?).ok());
    if let Some((user, password)) = basic.as_ref().and_then(|it| it.split_once(':')) {
        return visit
            .caller_by_password(protocol, password.to_owned(), (user, database.unwrap_or(user)), headers)
            .await;
    }
    let token = authorization(headers, "token").or(authorization(headers, "bearer"));
    Ok(Caller::verified(visit, visit.bearer(protocol, token).await?, headers))
}

impl RequestSession {
    /// Stores the points that can be stored. Returns the message of a partial write, which is empty if nothing is amiss. Errors: those
    /// of the request as a whole, and the first point's if no point is stored.
    pub(super) async fn run_ingest(&mut self, payload: &Payload) -> Result<String> {
        let (tables, mut skipped) = Box::pin(self.decode_and_define(payload)).await?;
        // Only an explicit block has savepoints. It is committed as any request's is.
        let begin = self.served.session.execute(&self.served.session.prepare("BEGIN")?, Vec::new());
        self.served.host.run(begin).await?;
        let mut stored_count = 0;
        for table in &tables {
            stored_count += Box::pin(self.store(table, &mut skipped)).await?;
        }
        self.served.host.server.metrics.count_skipped(&skipped);
        match skipped.first_error {
            None => Ok(String::new()),
            Some(error) if stored_count == 0 => Err(error),
            // Telegraf looks for the first two words, and then does not send the batch again.
            Some(error) => {
                Ok(format!("partial write: {} dropped={}", error.message(), skipped.invalid_count))
            }
        }
    }

    /// Returns the tables that can take their rows now.
    async fn decode_and_define(&mut self, payload: &Payload) -> Result<(Vec<TableRows>, Skipped)> {
        let (now, mut attempt_count) = (self.served.host.now() as i64, 0);
        'decode: loop {
            attempt_count += 1;
            let catalog = self.served.host.run(self.served.session.catalog()).await?;
            let decode = || payload.decode(&catalog, now, self.served.session.memory_limit_bytes());
            let (tables, mut skipped) = self.served.host.server.platform.blocking(decode)?;
            let mut defined = Vec::new();
            for table in tables {
                match self.define(&table).await {
                    Ok(()) => defined.push(table),
                    // Another request has just given a column another type, which tells which points are the wrong ones.
                    Err(error)
                        if error.code() == SqlState::DATATYPE_MISMATCH
                            && attempt_count < DEFINITION_ATTEMPT_COUNT =>
                    {
                        continue 'decode;
                    }
                    Err(error) if is_lasting(&error) => skipped.add_invalid(table.point_count(), error),
                    Err(error) => return Err(error),
                }
            }
            return Ok((defined, skipped));
        }
    }

    /// Returns how many points it has stored. A batch that a constraint, trigger or policy refuses is halved down to the rows at fault.
    async fn store(&mut self, table: &TableRows, skipped: &mut Skipped) -> Result<usize> {
        let (sql, mut stored_count) = (table.upsert(), 0);
        let (mut batches, mut is_table_sound) = (Vec::from_iter(table.batches().into_iter().rev()), None);
        while let Some(batch) = batches.pop() {
            let Some(refusal) = self.try_batch(&sql, table, &batch).await? else {
                stored_count += batch.point_count();
                continue;
            };
            if is_table_sound.is_none() {
                is_table_sound = Some(self.try_batch(&sql, table, &Batch::EMPTY).await?.is_none());
            }
            match table.halves(&batch).filter(|_| is_table_sound == Some(true)) {
                Some([first, second]) => batches.extend([second, first]),
                None => skipped.add_invalid(batch.point_count(), refusal),
            }
        }
        Ok(stored_count)
    }

    /// Returns the error for which its rows are refused, after which the transaction is as before. Errors: all others.
    async fn try_batch(&mut self, sql: &str, table: &TableRows, batch: &Batch) -> Result<Option<Error>> {
        self.served.session.mark_statement()?;
        let params = Params::Values(table.parameters(batch));
        let refusal = match self.one(&with_builtin_hint(sql), params, false, &mut FirstValue::default()).await
        {
            Ok(()) => None,
            Err(error) if is_lasting(&error) => self.served.session.undo_statement().map(|()| Some(error))?,
            Err(error) => return Err(error),
        };
        self.served.session.unmark_statement();
        Ok(refusal)
    }

    /// Each definition commits by itself, so that no request holds a table's exclusive lock while it writes or waits for another.
    async fn define(&mut self, table: &TableRows) -> Result<()> {
        let mut failed: Option<(String, Error)> = None;
        for _ in 0..DEFINITION_ATTEMPT_COUNT {
            let catalog = self.served.host.run(self.served.session.catalog()).await?;
            let Some(sql) = table.missing_definition(&catalog)? else { return Ok(()) };
            // If the same is still missing, the cause was not that another request came first.
            if failed.as_ref().is_some_and(|it| it.0 == sql && it.1.duty() != Duty::Retry) {
                break;
            }
            let outcome = self
                .one(&with_builtin_hint(&sql), Params::Values(Vec::new()), false, &mut FirstValue::default())
                .await;
            failed = outcome.and(self.commit().await).err().map(|error| (sql, error));
        }
        failed.map_or(Ok(()), |it| Err(it.1))
    }
}

/// Whether the same points would get the error again: it is about their values, a constraint, a routine, a privilege or the schema.
fn is_lasting(error: &Error) -> bool {
    error.code() == SqlState::TOO_MANY_COLUMNS
        || ["22", "23", "42", "44", "P0"].iter().any(|class| error.code().as_str().starts_with(class))
}
