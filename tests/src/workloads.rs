//! The synthetic workloads of `orrery workload`, in a database.

use orrery_workload::{Workload, copy_line};
use orrerydb::{Connection, Result};

/// Makes the tables, fills and analyses them; no indexes yet.
///
/// # Errors
/// What the database says.
pub fn load(connection: &mut Connection, workload: &Workload) -> Result<()> {
    connection.run(&workload.definitions().join(";"))?;
    for table in workload.tables() {
        let mut copy = connection.copy_in(&format!("copy {} from stdin", table.name()))?;
        copy.write(workload.rows(table).map(|row| copy_line(&row)).collect::<String>().as_bytes())?;
        copy.finish()?;
    }
    connection.run("analyze")
}
