//! The system views about the current session (`pg_prepared_statements`, `pg_cursors`,
//! `pg_listening_channels`).

use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{ViewRows, opt, text, timestamp};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;

pub(crate) fn prepared_statements(environment: &StatementEnvironment) -> ViewRows {
    let rows = environment.prepared.iter().map(|(name, it)| {
        let types = it.description.parameters.iter().map(|ty| text(ty.base_name())).collect();
        vec![
            text(name),
            opt(it.prepared.as_ref().map(|prepared| prepared.text())),
            timestamp(it.prepared_at),
            Datum::Array(ArrayValue::of(SqlType::Text, types).into()),
            Datum::Bool(it.is_from_sql),
        ]
    });
    rows.collect()
}

pub(crate) fn cursors(environment: &StatementEnvironment) -> ViewRows {
    let rows = environment.cursors.iter().map(|it| {
        let declare = &it.statement;
        vec![
            text(&declare.name.text),
            text(&declare.statement.text),
            Datum::Bool(declare.hold),
            Datum::Bool(false),
            Datum::Bool(declare.scroll != Some(false)),
            timestamp(it.declared_at),
        ]
    });
    rows.collect()
}

pub(crate) fn channels(environment: &StatementEnvironment) -> ViewRows {
    environment.channels.listened().iter().map(|name| vec![text(name)]).collect()
}
