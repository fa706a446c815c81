//! INSERT, UPDATE and DELETE of a view with INSTEAD OF triggers. Nothing is locked or written here.

use crate::Batch;
use crate::dml::change::assign;
use crate::dml::check::Checks;
use crate::dml::tables::{Changed, TableChange};
use crate::dml::writer::RowWriter;
use crate::dml::{Target, columns_of, returned, rows_of};
use orrery_base::{Cx, Result};
use orrery_plan::Written;
use orrery_plan::triggers::TableTriggers;
use orrery_types::catalog::triggers::{Operation, Timing};

/// Gives one row of the source to the triggers.
pub(in crate::dml) async fn run(
    cx: &Cx,
    writer: &mut RowWriter<'_>,
    triggers: &TableTriggers,
    (change, operation): (TableChange<'_>, Operation),
    source: &Batch,
) -> Result<Changed> {
    let (runtime, target) = (writer.runtime, Target::new(&writer.runtime.context, change.table));
    let (mut rows, beside) = (
        rows_of(&source.columns, &target.types, 1)?,
        source.columns.get(target.types.len() + 1..).unwrap_or_default(),
    );
    let old = (operation != Operation::Insert).then(|| rows[0].clone());
    if operation == Operation::Update {
        rows = assign(cx, &target, change.assignments, &rows, beside, runtime).await?;
    }
    if !writer
        .pass_row(
            cx,
            triggers,
            Timing::InsteadOf,
            old.as_deref(),
            rows.first_mut().filter(|_| operation != Operation::Delete),
        )
        .await?
    {
        return Ok(Changed::default());
    }
    // WITH CHECK OPTION of the views above this one.
    Checks::of_written(
        cx,
        runtime,
        (change.rules.1, Written::Inserted),
        &columns_of(&rows, &target.types)?,
        1,
    )
    .await?
    .row(&target, 0, &rows[0])?;
    Ok(Changed {
        row_count: 1,
        returning: returned(cx, change.returning, &rows, &target.types, beside, runtime)
            .await?
            .into_iter()
            .collect(),
    })
}
