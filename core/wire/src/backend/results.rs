//! Rows on their way to the client: a batch is made when the one before it was sent (W1).
//!
//! A transaction reads for one statement at a time. So before another runs beside a suspended portal, the rest of that portal's rows is
//! set aside in memory, as far as `work_mem` goes; what goes wrong there is the portal's error, raised when the client comes to it.

use super::{Backend, Host, Step};
use crate::channel::Transport;
use crate::frontend::Formats;
use crate::output::{RowLayout, Signal};
use orrery_base::time::Micros;
use orrery_base::{Error, SqlState};
use orrery_engine::{Field, Rows, Tag};
use orrery_types::columns::{Batch, datum_at};
use orrery_types::text::FormatSettings;
use std::collections::VecDeque;

/// A result, and how far it was sent.
pub(super) struct Cursor {
    fields: Vec<Field>,
    settings: FormatSettings,
    tag: Tag,
    batches: VecDeque<Batch>,
    /// The next row of the first batch.
    row: usize,
    /// What is behind the batches; `None` at the end, and after an error.
    rest: Option<Rows>,
    error: Option<Error>,
}

impl Cursor {
    pub(super) fn new(rows: Rows) -> Self {
        let (fields, settings, tag) = (rows.fields().to_vec(), rows.format(), rows.tag());
        Cursor { fields, settings, tag, batches: VecDeque::new(), row: 0, rest: Some(rows), error: None }
    }

    pub(super) fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// See [`Rows::resume`].
    pub(super) fn resume(&mut self, deadline: Option<Micros>) {
        if let Some(rows) = &mut self.rest {
            rows.resume(deadline);
        }
    }

    /// Adds a batch and says how many bytes it has; `None` when there is none.
    async fn pull(&mut self, host: &mut impl Host) -> Option<usize> {
        let pulled = host.run(self.rest.take()?.next_batch()).await;
        let (rows, batch) = pulled.map_err(|error| self.error = Some(error)).ok()?;
        let batch = batch?;
        let bytes = batch.columns.iter().map(|column| column.get_array_memory_size()).sum();
        self.batches.push_back(batch);
        self.rest = Some(rows);
        Some(bytes)
    }
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// DataRows, then CommandComplete, or PortalSuspended behind so many.
    pub(super) async fn send_rows(
        &mut self,
        cursor: &mut Cursor,
        formats: &Formats,
        row_count_max: Option<u64>,
    ) -> Step {
        let mut row_count = 0;
        while Some(row_count) != row_count_max {
            let Some(batch) = cursor.batches.front() else {
                if cursor.pull(&mut self.host).await.is_some() {
                    continue;
                }
                cursor.error.take().map_or(Ok(()), Err)?;
                let row_count = cursor.tag.row_count.and(Some(row_count));
                self.channel.output.command_complete(Tag {
                    command: cursor.tag.command,
                    row_count,
                    notice: None,
                });
                return Ok(());
            };
            if cursor.row == batch.row_count {
                cursor.batches.pop_front();
                cursor.row = 0;
                continue;
            }
            let layout = RowLayout { fields: &cursor.fields, formats, settings: cursor.settings };
            let value = |index: usize| datum_at(&*batch.columns[index], layout.fields[index].ty, cursor.row);
            self.channel.output.data_row(layout, value)?;
            cursor.row += 1;
            row_count += 1;
            self.flush_if_full().await?;
        }
        self.channel.output.signal(Signal::PortalSuspended);
        Ok(())
    }

    /// See the module.
    pub(super) async fn set_results_aside(&mut self) {
        let deadline = self.deadline();
        let cursors = self.portals.values_mut().filter_map(|portal| portal.cursor.as_mut());
        for cursor in cursors.filter(|cursor| cursor.rest.is_some()).collect::<Vec<_>>() {
            if self.session.transaction_status() == Some(true) {
                let message = "the portal was suspended when its transaction failed";
                (cursor.rest, cursor.error) =
                    (None, Some(Error::new(SqlState::INVALID_CURSOR_STATE, message)));
            }
            cursor.resume(deadline);
            let mut room = self.session.work_memory_bytes();
            while let Some(bytes) = cursor.pull(&mut self.host).await {
                room = room.saturating_sub(bytes);
                if room == 0 {
                    let message =
                        "the rest of a portal's rows did not fit into work_mem when another statement ran";
                    let hint = "Read the rows to their end first, use another connection, or raise work_mem.";
                    (cursor.rest, cursor.error) =
                        (None, Some(Error::new(SqlState::OUT_OF_MEMORY, message).with_hint(hint)));
                }
            }
        }
    }

    /// When a statement that begins now has taken too long.
    pub(super) fn deadline(&self) -> Option<Micros> {
        let timeout_ms = self.settings.statement_timeout_ms;
        (timeout_ms > 0).then(|| self.host.now().saturating_add(timeout_ms.saturating_mul(1000)))
    }
}
