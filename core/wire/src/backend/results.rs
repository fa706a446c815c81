//! Rows on their way to the client: a batch is made when the one before it was sent (WIRE1).
//!
//! A transaction reads for one statement at a time. So before another runs beside a suspended portal, the
//! rest of that portal's rows is set aside ([`orrery_engine::Session::set_aside`]); what goes wrong there is
//! the portal's error, raised when the client comes to it.

use super::{Backend, Host, Step};
use crate::channel::Transport;
use crate::frontend::Formats;
use crate::output::{RowLayout, Signal};
use orrery_base::time::Micros;
use orrery_base::{Error, SqlState};
use orrery_engine::{Field, PortalRows, Rows, Tag};
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

/// A result, and how far it was sent.
pub(super) struct Cursor {
    fields: Vec<Field>,
    settings: FormatSettings,
    tag: Tag,
    batch: Option<Batch>,
    /// The next row of the batch.
    row: usize,
    /// The rows after the batch; `None` at the end and after an error.
    rest: Option<Rows>,
    error: Option<Error>,
    sent_count: u64,
}

impl Cursor {
    pub(super) fn new(rows: Rows) -> Self {
        let (fields, settings, tag) = (rows.fields().to_vec(), rows.format(), rows.tag());
        Cursor { fields, settings, tag, batch: None, row: 0, rest: Some(rows), error: None, sent_count: 0 }
    }

    pub(super) fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// A FETCH that stands for an Execute is tagged as its cursor's query.
    pub(super) fn tag_as_query(&mut self) {
        self.tag.command = "SELECT";
    }

    /// What it has not sent. Errors: that which ended its query.
    pub(super) fn into_rows(self) -> Result<PortalRows, Error> {
        let Cursor { fields, batch, row, rest, error, sent_count, .. } = self;
        let batch = batch.map(|it| {
            let row_count = it.row_count - row;
            Batch {
                columns: it.columns.iter().map(|column| column.slice(row, row_count)).collect(),
                row_count,
            }
        });
        error.map_or(Ok(PortalRows { fields, sent_count, batch, rest }), Err)
    }

    /// See [`Rows::resume`].
    pub(super) fn resume(&mut self, deadline: Option<Micros>) {
        if let Some(rows) = &mut self.rest {
            rows.resume(deadline);
        }
    }

    /// Reads a result of one value to its end.
    pub(super) async fn only_value(&mut self, host: &mut impl Host) -> Result<Datum, Error> {
        let mut value = Datum::Null;
        while self.rest.is_some() {
            self.pull(host).await;
            if let Some(batch) = self.batch.take().filter(|batch| batch.row_count > 0) {
                value = datum_at(&*batch.columns[0], self.fields[0].ty, 0)?;
            }
        }
        self.error.take().map_or(Ok(value), Err)
    }

    /// Takes the next batch, if there is one.
    async fn pull(&mut self, host: &mut impl Host) {
        let Some(rows) = self.rest.take() else { return };
        match host.run(rows.next_batch()).await {
            Ok((rows, batch)) => (self.rest, self.batch) = (batch.is_some().then_some(rows), batch),
            Err(error) => self.error = Some(error),
        }
    }
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// Sends DataRows and then CommandComplete, or PortalSuspended after `row_count_max` rows.
    pub(super) async fn send_rows(
        &mut self,
        cursor: &mut Cursor,
        formats: &Formats,
        row_count_max: Option<u64>,
    ) -> Step {
        let mut row_count = 0;
        while Some(row_count) != row_count_max {
            let Some(batch) = &cursor.batch else {
                cursor.pull(&mut self.served.host).await;
                if cursor.batch.is_some() {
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
                cursor.batch = None;
                cursor.row = 0;
                continue;
            }
            let layout = RowLayout { fields: &cursor.fields, formats, settings: cursor.settings };
            let value = |index: usize| datum_at(&*batch.columns[index], layout.fields[index].ty, cursor.row);
            self.channel.output.data_row(layout, value)?;
            cursor.row += 1;
            cursor.sent_count += 1;
            row_count += 1;
            self.flush_if_full().await?;
        }
        self.channel.output.signal(Signal::PortalSuspended);
        Ok(())
    }

    /// Spools the remaining rows of every suspended portal, so that the transaction can run another
    /// statement.
    pub(super) async fn set_results_aside(&mut self) {
        let deadline = self.deadline();
        let cursors = self.portals.values_mut().filter_map(|portal| portal.cursor.as_mut());
        for cursor in
            cursors.filter(|cursor| cursor.rest.as_ref().is_some_and(Rows::is_reading)).collect::<Vec<_>>()
        {
            cursor.resume(deadline);
            let outcome = match cursor.rest.take() {
                Some(rows) if self.served.session.transaction_status() != Some(true) => {
                    self.served.host.run(self.served.session.set_aside(rows)).await
                }
                _ => {
                    let message = "the portal was suspended when its transaction failed";
                    Err(Error::new(SqlState::INVALID_CURSOR_STATE, message))
                }
            };
            match outcome {
                Ok(rows) => cursor.rest = Some(rows),
                Err(error) => cursor.error = Some(error),
            }
        }
    }

    /// When a statement that begins now has taken too long.
    pub(super) fn deadline(&self) -> Option<Micros> {
        let timeout_ms = self.settings.statement_timeout_ms;
        (timeout_ms > 0).then(|| self.served.host.now().saturating_add(timeout_ms.saturating_mul(1000)))
    }
}
