//! `orrery restore` of an archive. The databases are made beside the data directory and checked. A whole server then
//! becomes a new data directory as it is; anything else is added as a backup is.

use orrery_server::archive::{self, Selection};
use orrerydb::Key;
use orrerydb::{Database, Error, Options, Result, SqlState, Value};
use std::path::Path;
use std::path::PathBuf;

pub fn selection<'a>(database: Option<&'a str>, name: Option<&str>, leaves_shards: bool) -> Selection<'a> {
    match (database, name) {
        (Some(database), _) => Selection::Named(database),
        (None, Some(_)) => Selection::Default,
        (None, None) if leaves_shards => Selection::AllForCluster,
        (None, None) => Selection::All,
    }
}

/// Returns the lines to print: the time of the last commit, and the files that were made.
pub fn of_archive(
    location: &str,
    data: &str,
    selection: Selection<'_>,
    name: Option<&str>,
    to: Option<&str>,
    timeline: Option<&str>,
    old_key_files: &[PathBuf],
) -> Result<Vec<String>> {
    let keys = crate::keys::key_for(location)?
        .cloned()
        .map(Ok)
        .into_iter()
        .chain(old_key_files.iter().map(Key::from_file));
    let keys = keys.collect::<Result<Vec<Key>>>()?;
    let data = Path::new(data);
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
    let beside = data.ancestors().find(|it| it.is_dir()).unwrap_or(Path::new("."));
    let scratch = tempfile::tempdir_in(beside).map_err(|error| {
        Error::new(SqlState::IO_ERROR, format!("could not write to {}: {error}", beside.display()))
    })?;
    let restored = archive::restore(Path::new(location), until, selection, scratch.path(), timeline, &keys)?;
    let last = value(
        "SELECT timestamptz 'epoch' + ($1 || ' microseconds')::interval",
        restored.last_commit.to_string(),
    )?;
    let mut lines = vec![format!("the last commit in it is of {last}")];
    lines.extend(restored.timeline.as_ref().map(|name| format!("it is from timeline {name}")));
    if restored.erased_row_count > 0 {
        lines.push(format!("{} rows that were erased later are left out", restored.erased_row_count));
    }
    let mut list = |file: &Path, rows: u64, bytes: u64| {
        lines.push(format!("{}: {rows} rows, {bytes} bytes", file.display()))
    };
    if restored.can_become(data) {
        for file in &restored.files {
            let bytes = file.metadata().map_or(0, |it| it.len());
            list(
                &data.join(file.file_name().unwrap_or_default()),
                checked_row_count(file, keys.first())?,
                bytes,
            );
        }
        restored.move_into(data)?;
    } else if !restored.awaiting_shards.is_empty() {
        let message = format!("--shards needs a new data directory, and {} has databases", data.display());
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    } else {
        let source = if let [only] = &restored.files[..] { only } else { scratch.path() };
        for (file, summary) in Database::restore_with_key(source, data, name, keys.first())? {
            list(&file, summary.row_count, summary.file_bytes);
        }
    }
    let awaiting = restored.awaiting_shards.iter();
    lines.extend(
        awaiting.map(|name| format!("database {name} loads its shards once all nodes of its cluster run")),
    );
    for name in &restored.other_erasures {
        eprintln!("WARNING: rows that only timeline {name} has erased are not left out");
    }
    for name in &restored.left_out {
        eprintln!("WARNING: database \"{name}\" is left out, because its first base was not finished");
    }
    Ok(lines)
}

/// A node serves only the databases of its cluster, so it would ignore a restored file.
pub fn has_running_node(data: &str) -> bool {
    std::os::unix::net::UnixStream::connect(Path::new(data).join(orrery_server::cluster::admin::SOCKET_LINK))
        .is_ok()
}

/// 0A000
pub fn refused_by_node(data: &str) -> Error {
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot restore into {data}, where a node of a cluster runs"))
        .with_hint("Restore into another directory, run CREATE DATABASE in the cluster, and pipe \"orrery export FILE\" into psql.")
}

/// Errors: XX001.
fn checked_row_count(file: &Path, key: Option<&Key>) -> Result<u64> {
    let (summary, findings) =
        Database::open_with_key(file, &Options { read_only: true, ..Options::default() }, key)?
            .check_for_damage()?;
    match findings.first() {
        Some(finding) => Err(Error::corrupt(format!("a restored database is damaged: {finding}"))),
        None => Ok(summary.entry_count),
    }
}
