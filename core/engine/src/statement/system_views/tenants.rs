//! The rows of `orrery.api_keys`, `orrery.quotas` and `orrery.usage`.

use crate::state::api_keys::{API_KEYS, ApiKey};
use crate::state::quotas::{Quotas, Usage};
use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{ViewRows, int, milliseconds, sees_all_sessions, text, timestamp};
use crate::statement::tenants::manages_keys_of;
use orrery_base::kv::{self, KeyRange, ReadMode};
use orrery_base::{Cx, Result};
use orrery_types::catalog::access::DATABASE;
use orrery_types::datum::Datum;

pub(super) async fn api_keys(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let (catalog, mut rows) = (&environment.catalog, Vec::new());
    for (name, bytes) in
        kv::rows_of(cx, &*environment.txn, API_KEYS, KeyRange::all(), ReadMode::Snapshot).await?
    {
        let key = ApiKey::decode(&bytes)?;
        if manages_keys_of(catalog, key.role_in(catalog)) {
            rows.push(vec![
                text(String::from_utf8_lossy(&name)),
                text(&key.role),
                timestamp(key.created),
                key.valid_until.map_or(Datum::Null, Datum::Timestamptz),
                key.rate_limit.map_or(Datum::Null, int),
                Datum::Bool(key.is_valid(catalog, environment.db.name.as_deref(), cx.now())),
                key.scopes.names().map_or(Datum::Null, text),
            ]);
        }
    }
    Ok(rows)
}

pub(super) fn quotas(environment: &StatementEnvironment) -> ViewRows {
    let StatementEnvironment { db, catalog, .. } = environment;
    let quotas = Quotas::of(&catalog.access, catalog.viewer.session);
    let client_count = db.sessions.list().iter().filter(|it| it.connection.get().is_some()).count();
    let rows = [
        (Quotas::BYTES, quotas.bytes, Some(db.store.quota_used_bytes())),
        (Quotas::CONNECTIONS, quotas.connections, Some(client_count as u64)),
        (Quotas::MEMORY, quotas.memory_bytes, Some(db.work.used())),
        (Quotas::STATEMENTS, quotas.statements_per_second, None),
        (Quotas::RATE_LIMIT, quotas.rate_limit, None),
    ];
    rows.map(|(name, quota, used)| {
        vec![text(name), quota.map_or(Datum::Null, int), used.map_or(Datum::Null, int)]
    })
    .into()
}

/// One hour's rows: of all databases for `pg_read_all_stats`, and of this one for its owner.
pub(super) fn usage(environment: &StatementEnvironment, part: u64) -> Result<Option<ViewRows>> {
    let (catalog, sees_all) = (&environment.catalog, sees_all_sessions(environment));
    let may_read = sees_all || catalog.access.owns(catalog.viewer.current, DATABASE);
    let Some(server) = environment.db.server.hooks.get().filter(|_| may_read) else { return Ok(None) };
    let Some((hour, databases)) = server.usage(part, (!sees_all).then(|| catalog.database_name()))? else {
        return Ok(None);
    };
    let row = |(name, it): (String, Usage)| {
        let mut row = vec![timestamp(hour), text(name)];
        row.extend([it.sessions, it.statements, it.failed, it.throttled].map(int));
        row.extend([milliseconds(it.busy_micros), int(it.disk_bytes)]);
        row
    };
    Ok(Some(databases.into_iter().map(row).collect()))
}
