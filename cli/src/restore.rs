//! `orrery restore` of a node's archive: the database is made of it beside the data directory, and then restored as a backup is.

use orrerydb::{Database, Error, Result, SqlState, Value};
use std::path::Path;

/// Gives the file that was made, and the time of its last commit in words.
pub fn of_archive(
    archive: &str,
    data: &str,
    name: Option<&str>,
    to: Option<&str>,
) -> Result<(crate::db::Copies, String)> {
    let mut clock = Database::open(":memory:")?.connect();
    let mut value = |sql: &str, of: String| -> Result<String> {
        let row = clock
            .query(sql, &[Value::Text(of.into())])?
            .next()
            .ok_or_else(|| Error::internal("a SELECT has a row"))??;
        Ok(row.text(0)?.unwrap_or_default())
    };
    let micros =
        to.map(|to| value("SELECT (extract(epoch FROM $1::timestamptz) * 1000000)::bigint", to.to_owned()));
    let until = micros.transpose().map_err(|error| error.moved_to(None))?.map(|it| it.parse().unwrap_or(0));
    // On the disk that is to hold it anyway.
    let beside = Path::new(data).ancestors().find(|it| it.is_dir()).unwrap_or(Path::new("."));
    let scratch = tempfile::tempdir_in(beside).map_err(|error| {
        Error::new(SqlState::IO_ERROR, format!("could not write to {}: {error}", beside.display()))
    })?;
    let file = scratch.path().join("postgres.db");
    let last = orrery_server::system::archive::restore(Path::new(archive), until, &file)?;
    let made = Database::restore(&file, data, name)?;
    Ok((made, value("SELECT timestamptz 'epoch' + ($1 || ' microseconds')::interval", last.to_string())?))
}
