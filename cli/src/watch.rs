//! `orrery watch`: a table's changes or a query's differences, as JSON lines.

use crate::db::{self, from_database};
use crate::error::{Result, ShellError};
use crate::format::{Column, distinct_names, json_value};
use orrerydb::{
    Change, Database, Events, Operation, Options, Row, SqlType, Subscription, Value, format_value,
};
use serde_json::json;
use std::io::{self, BufWriter, Write};
use std::time::{Duration, SystemTime};

/// Arguments of `watch`.
#[derive(clap::Args, Clone, Debug, PartialEq, Eq)]
pub struct WatchArguments {
    /// The database file; to see others' commits, `orrery serve` must have it open
    #[arg(value_name = "DB")]
    database: String,
    /// The table whose changes are printed
    #[arg(required_unless_present = "query")]
    table: Option<String>,
    /// Print this query's result, and then its differences
    #[arg(short, long, value_name = "SQL", conflicts_with_all = ["table", "from", "snapshot"])]
    query: Option<String>,
    /// Resume after this position
    #[arg(long, value_name = "POSITION")]
    from: Option<String>,
    /// Print the table's rows first, and after each reset
    #[arg(long)]
    snapshot: bool,
    /// Print what there is now, and exit
    #[arg(long)]
    once: bool,
}

/// # Errors
/// What the database says.
pub fn run(arguments: &WatchArguments) -> Result<()> {
    let WatchArguments { database: path, table, query, from, snapshot, once } = arguments;
    let key = crate::keys::key_for(path).map_err(from_database)?;
    let database = Database::open_with_key(path, &Options { create: false, ..Options::default() }, key)
        .map_err(from_database)?;
    let connection = database.connect();
    if cfg!(not(unix)) && !once {
        return Err(ShellError::Usage(format!(
            "on this system no other process can change {path} while it is watched: pass --once"
        )));
    }
    let subscription = match query {
        Some(sql) => connection.prepare(sql).and_then(|it| Subscription::of_query(&connection, &it, &[])),
        None => Subscription::of_table(
            &connection,
            table.as_deref().unwrap_or_default(),
            from.as_deref(),
            *snapshot,
        ),
    };
    let (mut subscription, mut out) =
        (subscription.map_err(from_database)?, BufWriter::new(io::stdout().lock()));
    while let Some(events) =
        subscription.poll(if *once { Duration::ZERO } else { Duration::MAX }).map_err(from_database)?
    {
        let text = lines(&events, query.is_some()).map_err(from_database)?;
        out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(ShellError::io("output"))?;
    }
    drop((subscription, connection));
    database.close().map_err(from_database)
}

fn lines(Events { fields, changes }: &Events, is_live_query: bool) -> orrerydb::Result<String> {
    let columns =
        Vec::from_iter(fields.iter().map(|it| Column { name: it.name.clone(), kind: db::kind(it.ty) }));
    let names = distinct_names(&columns);
    let object = |row: Option<&Row>| -> orrerydb::Result<String> {
        let Some(row) = row else { return Ok("null".to_owned()) };
        let member = |at: usize| {
            Ok(format!("{}:{}", json!(names[at]), json_value(row.text(at)?.as_deref(), columns[at].kind)))
        };
        Ok(format!("{{{}}}", (0..row.len()).map(member).collect::<orrerydb::Result<Vec<_>>>()?.join(",")))
    };
    if is_live_query {
        let list = |operation| {
            let item = |it: &Change| {
                Ok(format!(
                    r#"{{"index":{},"row":{}}}"#,
                    it.index,
                    object(it.old.as_ref().or(it.new.as_ref()))?
                ))
            };
            changes
                .iter()
                .filter(|it| it.operation == operation)
                .map(item)
                .collect::<orrerydb::Result<Vec<_>>>()
        };
        let (removed, added) = (list(Operation::Delete)?.join(","), list(Operation::Insert)?.join(","));
        let is_first = changes[0].operation == Operation::Reset;
        return Ok(format!(r#"{{"is_first":{is_first},"removed":[{removed}],"added":[{added}]}}"#) + "\n");
    }
    let line = |it: &Change| {
        let (operation, old, new, position) =
            (it.operation.name(), object(it.old.as_ref())?, object(it.new.as_ref())?, json!(it.position));
        let time = it.commit_time.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
        let time = json!(
            time.map(|it| format_value(&Value::Timestamptz(it.as_micros() as i64), SqlType::Timestamptz))
        );
        Ok(format!(
            r#"{{"operation":"{operation}","old":{old},"new":{new},"position":{position},"commit_time":{time}}}"#
        ) + "\n")
    };
    changes.iter().map(line).collect()
}
