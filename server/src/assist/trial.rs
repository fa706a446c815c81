//! Tries a change in a copy of a database, which is then removed. The copy has the keys of its original.

use super::{IsCancelled, LimitedConnection, Limits, Sql, error_text};
use orrery_base::{Error, Result, SqlState};
use orrerydb::{Database, Durability, Options};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

/// A change, and the statement that it should help.
pub struct Trial {
    pub(super) statements: Vec<Sql>,
    pub(super) compared: Option<String>,
    pub(super) limits: Limits,
}

/// An open copy. The fields are dropped in this order.
pub struct ScratchCopy {
    database: Database,
    folder: Folder,
}

/// Removed when it is dropped.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        crate::best_effort::remove_scratch_folder(&self.0);
    }
}

impl ScratchCopy {
    /// Takes over an empty, private folder. `copy` makes the file and opens it. Errors: 53100, and those of `copy`.
    pub fn new(
        folder: PathBuf,
        original_bytes: u64,
        copy: impl FnOnce(&Path, &Options) -> Result<Database>,
    ) -> Result<ScratchCopy> {
        let (folder, needed) = (Folder(folder), original_bytes.saturating_mul(3));
        if free_bytes(&folder.0) < needed {
            return Err(Error::new(
                SqlState::DISK_FULL,
                format!("a trial needs {} MiB of free space", needed >> 20),
            ));
        }
        let mut options = Options { durability: Durability::None, history_seconds: 0, ..Options::default() };
        options.memory_bytes /= 8;
        Ok(ScratchCopy { database: copy(&folder.0.join("copy"), &options)?, folder })
    }
}

fn free_bytes(folder: &Path) -> u64 {
    rustix::fs::statvfs(folder).map_or(u64::MAX, |it| it.f_bavail.saturating_mul(it.f_frsize))
}

impl Trial {
    /// Blocks its thread. The first statement that fails ends the trial, and its error is part of the report.
    pub fn run(&self, copy: ScratchCopy, is_cancelled: IsCancelled) -> Result<Value> {
        // A trial must not fill the disk that commits need.
        let (folder, free_min) = (copy.folder.0.clone(), free_bytes(&copy.folder.0) / 2);
        let must_end = Arc::new(move || is_cancelled() || free_bytes(&folder) < free_min);
        let mut connection = copy.database.connect();
        // An automatic index would be mistaken for the effect of the change.
        connection.run("ALTER SYSTEM SET orrery.tuning_indexes = off")?;
        let mut connection = LimitedConnection::new(connection, true, self.limits, must_end)?;
        let (before, mut results) = (self.measure(&mut connection)?, Vec::new());
        for sql in &self.statements {
            let start = Instant::now();
            let mut result = match connection.run(sql) {
                Ok(table) => json!(table),
                Err(error) => {
                    return Ok(json!({ "before": before, "results": results, "error": error_text(&error) }));
                }
            };
            result["ms"] = json!(start.elapsed().as_micros() as f64 / 1000.0);
            results.push(result);
        }
        Ok(match self.measure(&mut connection) {
            Ok(after) => json!({ "before": before, "results": results, "after": after }),
            Err(error) => json!({ "before": before, "results": results, "error": error_text(&error) }),
        })
    }

    /// The measured plan of a second run, when the pages are cached.
    fn measure(&self, connection: &mut LimitedConnection) -> Result<Option<String>> {
        let Some(compared) = &self.compared else { return Ok(None) };
        // The change may have left a block open, which the rollback would undo.
        connection.run(&Sql::new("COMMIT"))?;
        let mut run = || {
            connection.run(&Sql::new("BEGIN"))?;
            let plan = connection.run(&Sql::new(format!("EXPLAIN (ANALYZE) {compared}")))?;
            connection.run(&Sql::new("ROLLBACK")).map(|_| Some(plan.lines().join("\n")))
        };
        run()?;
        run()
    }
}
