//! The relations that tell a session of itself: `pg_prepared_statements`, `pg_cursors`, `pg_listening_channels`; and of the
//! server around it.

use crate::observe::system_views::{Rows, int, moment, opt, text};
use crate::session::sequences::StatementEnvironment;
use orrery_base::task::lock;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::access::DATABASE;
use orrery_types::datum::Datum;

pub(crate) fn prepared_statements(environment: &StatementEnvironment) -> Rows {
    let rows = environment.prepared.iter().map(|(name, it)| {
        let types = it.description.parameters.iter().map(|ty| text(ty.base_name())).collect();
        vec![
            text(name),
            opt(it.prepared.as_ref().map(|prepared| prepared.text())),
            moment(it.prepared_at),
            Datum::Array(ArrayValue::of(SqlType::Text, types).into()),
            Datum::Bool(it.is_from_sql),
        ]
    });
    rows.collect()
}

pub(crate) fn cursors(environment: &StatementEnvironment) -> Rows {
    let rows = environment.cursors.iter().map(|it| {
        let (declare, created) = &**it;
        vec![
            text(&declare.name.text),
            text(&declare.statement.text),
            Datum::Bool(declare.hold),
            Datum::Bool(false),
            Datum::Bool(declare.scroll != Some(false)),
            moment(*created),
        ]
    });
    rows.collect()
}

pub(crate) fn channels(environment: &StatementEnvironment) -> Rows {
    environment.channels.listened().iter().map(|name| vec![text(name)]).collect()
}

pub(crate) fn other_databases(environment: &StatementEnvironment) -> Rows {
    // A number above PostgreSQL's own, which stays as long as the name.
    let oid = |name: &str| int((1 << 30) + (orrery_base::hash::hash64(0, name.as_bytes()) >> 34));
    let others = lock(&environment.db.other_databases);
    let rows = others.iter().map(|(name, schema)| {
        let owner = schema.last_known().map(|it| it.access.name_of(it.access.of(DATABASE).owner).to_owned());
        vec![oid(name), text(name), opt(owner)]
    });
    rows.collect()
}
