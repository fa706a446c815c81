//! The protocol's portals as SQL cursors. Both have one space of names, and savepoints close both alike. A portal that FETCH or MOVE
//! names becomes a cursor.

use crate::session::Session;
use crate::state::cursors::{Cursor, CursorRows, Declaration, Position};
use crate::state::prepared::Prepared;
use crate::statement::result::Rows;
use orrery_base::Result;
use orrery_base::task::Task;
use orrery_exec::Batch;
use orrery_parse::ast::{Declare, Name};
use orrery_plan::Field;
use std::sync::Arc;

/// What a portal has not sent yet.
pub struct PortalRows {
    pub fields: Vec<Field>,
    /// How many rows it has sent.
    pub sent_count: u64,
    /// The next rows, and those after them.
    pub batch: Option<Batch>,
    pub rest: Option<Rows>,
}

impl Session {
    /// Gives a new portal its place in the order of the session's cursors.
    pub fn number_portal(&self) -> u64 {
        let number = self.handle.slot.with(|state| {
            state.cursors.count += 1;
            state.cursors.count
        });
        number.unwrap_or_default()
    }

    /// After ROLLBACK TO: the highest number of a portal that is older than the savepoint.
    pub fn last_portal_kept(&self) -> u64 {
        self.handle.slot.with(|state| state.cursors.kept_count).unwrap_or_default()
    }

    /// Runs a portal's query to its end, and keeps the rows as a cursor that only goes forward. Errors: the query's, 53100.
    pub fn keep_as_cursor(
        &self,
        (name, number): (&str, u64),
        statement: &Prepared,
        rows: PortalRows,
    ) -> Task<Result<()>> {
        let name = Name { text: name.to_owned(), at: 0 };
        let statement =
            Declare { name, scroll: Some(false), hold: false, statement: statement.parsed.clone() };
        let spool = self.new_spool();
        self.handle.task(move |session, cx| async move {
            let (mut spool, PortalRows { fields, sent_count, batch, mut rest }) = (spool?, rows);
            if let Some(batch) = batch {
                spool.push(&cx, batch).await?;
            }
            while let Some(rows) = &mut rest
                && let Some(batch) = rows.pull(&cx).await?
            {
                spool.push(&cx, batch).await?;
            }
            let rows = Arc::new(spool.finish(&cx).await?);
            let place = Position { row_count: rows.row_count() as i64, position: 0, forward_only: true };
            let (name, declaration) =
                (statement.name.text.clone(), Arc::new(Declaration { statement, declared_at: cx.now() }));
            let cursor = Cursor {
                declaration,
                fields,
                keys: Vec::new(),
                rows: CursorRows::All(rows),
                place,
                passed_count: sent_count as i64,
                current: None,
                hold: false,
                kept: false,
                serial: number,
            };
            session.slot.with(|state| state.cursors.open.insert(name, cursor));
            Ok(())
        })
    }
}
