//! The rows of a statement that another node has run for a session, as a result of its own. Many rows spill to a temporary file.

use crate::session::Session;
use crate::state::session::SessionHandle;
use crate::statement::result::{Link, Rows, Tag};
use crate::statement::spool::SpoolReader;
use orrery_base::Result;
use orrery_base::task::Task;
use orrery_exec::Batch;
use orrery_exec::spool::SpoolWriter;
use orrery_plan::Field;
use orrery_types::text::FormatSettings;

pub struct ReceivedRows {
    session: SessionHandle,
    spool: SpoolWriter,
}

impl ReceivedRows {
    /// Errors: 55006 while a statement of the session runs.
    pub fn new(session: &Session) -> Result<ReceivedRows> {
        Ok(ReceivedRows { spool: session.new_spool()?, session: session.handle.clone() })
    }

    /// Errors: 53100, 53400, 57014.
    pub fn push(self, batch: Batch) -> Task<Result<ReceivedRows>> {
        let ReceivedRows { session, mut spool } = self;
        session.task(move |session, cx| async move {
            spool.push(&cx, batch).await?;
            Ok(ReceivedRows { session, spool })
        })
    }

    /// Errors: as [`ReceivedRows::push`].
    pub fn finish(self, fields: Vec<Field>, format: FormatSettings, tag: Tag) -> Task<Result<Rows>> {
        let ReceivedRows { session, spool } = self;
        session.task(move |session, cx| async move {
            let reader = SpoolReader::whole(spool.finish(&cx).await?, None);
            Ok(Rows::of_spool_reader(reader, fields, tag, Link::detached(&session, format)))
        })
    }
}
