//! The table of a `CommandStatementIngest`.

use crate::malformed;
use crate::protobuf::Fields;
use arrow_schema::Schema;
use orrery_base::{Error, Result};
use orrery_engine::{Host, Prepared};
use orrery_gateway::served::{ServedSession, quote_name};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Of the enums `TableNotExistOption` and `TableExistsOption`.
const CREATE: u64 = 1;
const APPEND: u64 = 2;
const REPLACE: u64 = 3;

pub(super) struct Target {
    catalog: String,
    /// Quoted, with its schema.
    table: String,
    is_temporary: bool,
    if_absent: u64,
    if_present: u64,
}

impl Target {
    pub(super) fn parse(command: Fields<'_>) -> Result<Target> {
        if let Some(option) = command.all(1000).next() {
            return Err(Error::unsupported(format!("the ingest option {}", Fields::new(option)?.text(1)?)));
        }
        let (options, name, is_temporary) =
            (command.message(1)?, quote_name(command.text(2)?), command.integer(5) != 0);
        let table = match (command.text(3)?, is_temporary) {
            ("", false) => name,
            ("", true) => format!("pg_temp.{name}"),
            (schema, false) => format!("{}.{name}", quote_name(schema)),
            (_, true) => return Err(malformed("a temporary table has no schema")),
        };
        Ok(Target {
            catalog: command.text(4)?.to_owned(),
            table,
            is_temporary,
            if_absent: options.integer(1),
            if_present: options.integer(2),
        })
    }

    /// Creates or replaces the table as asked, and returns the INSERT for the stream's columns. Errors: 42P01, 42P07, 42703.
    pub(super) async fn prepare(
        &self,
        served: &mut ServedSession<impl Host>,
        schema: &Schema,
        types: &[SqlType],
    ) -> Result<Arc<Prepared>> {
        let Target { catalog, table, .. } = self;
        let params = [catalog, table].map(|it| Datum::Text(it.as_str().into())).into();
        let found = served
            .query("SELECT $1::text IN ('', current_database()), to_regclass($2::text) IS NOT NULL", params)
            .await?;
        let [Datum::Bool(true), Datum::Bool(exists)] = found.rows.concat()[..] else {
            return Err(Error::unsupported("ingest into another database"));
        };
        if exists && self.if_present == REPLACE {
            served.query(&format!("DROP TABLE {table}"), Vec::new()).await?;
        }
        let names: Vec<_> = schema.fields().iter().map(|it| quote_name(it.name())).collect();
        // Where the table must not exist, or must, these statements raise the error.
        if exists && self.if_present != APPEND || !exists && self.if_absent == CREATE {
            let column = |(name, &ty): (&String, &SqlType)| {
                format!("{name} {}", if ty == SqlType::Unknown { SqlType::Text } else { ty })
            };
            let columns: Vec<_> = names.iter().zip(types).map(column).collect();
            let kind = if self.is_temporary { "TEMPORARY TABLE" } else { "TABLE" };
            served.query(&format!("CREATE {kind} {table} ({})", columns.join(", ")), Vec::new()).await?;
        }
        let places: Vec<_> = (1..=names.len()).map(|number| format!("${number}")).collect();
        let insert = served.session.prepare(&format!(
            "INSERT INTO {table} ({}) VALUES ({})",
            names.join(", "),
            places.join(", ")
        ))?;
        served.describe(&insert).await?;
        Ok(insert)
    }
}
