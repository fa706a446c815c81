//! Portals, and what they have in common with SQL's cursors: FETCH, MOVE and CLOSE take a portal's name, Execute takes a cursor's, and
//! ROLLBACK TO closes the younger ones of both.

use super::copy::until;
use super::extended::no_portal;
use super::results::Cursor;
use super::statement::Call;
use super::{Backend, Host, Step};
use crate::channel::Transport;
use crate::frontend::Formats;
use orrery_base::{Error, SqlState};
use orrery_engine::{CursorUse, Described, DirectOutput, Execution, PortalRows, Prepared, Request};
use orrery_types::datum::Datum;
use orrery_types::names::quoted;
use std::sync::Arc;

pub(super) struct Portal {
    pub(super) statement: Arc<Described>,
    pub(super) formats: Formats,
    /// Until it is run.
    pub(super) params: Option<Vec<Datum>>,
    /// It keeps its name until its transaction ends, but does not run again.
    pub(super) has_failed: bool,
    pub(super) cursor: Option<Box<Cursor>>,
    /// See [`orrery_engine::Session::number_portal`]; 0 for the unnamed one.
    pub(super) number: u64,
    /// Its rows are in the session's cursor of its name.
    pub(super) is_cursor: bool,
    /// Counts its memory until it is dropped.
    pub(super) _kept: Option<orrery_engine::Kept>,
}

impl Portal {
    pub(super) fn new(statement: Arc<Described>, formats: Formats, params: Option<Vec<Datum>>) -> Portal {
        Portal {
            statement,
            formats,
            params,
            has_failed: false,
            cursor: None,
            number: 0,
            is_cursor: false,
            _kept: None,
        }
    }
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// A named portal's query reads the snapshot of its Bind. Its rows are still made only when they are asked for.
    pub(super) async fn take_snapshot(&mut self, portal: &mut Portal) -> Step {
        let may_wait =
            self.served.session.transaction_status().is_some() && self.channel.peek() != Some(b'E');
        match may_wait && portal.statement.prepared.as_ref().is_some_and(|it| it.only_reads()) {
            true => self.open(portal).await,
            false => Ok(()),
        }
    }

    /// Begins a portal's query, unless it has begun, and sends nothing.
    async fn open(&mut self, portal: &mut Portal) -> Step {
        let (Some(prepared), Some(mut params)) = (&portal.statement.prepared, portal.params.take()) else {
            return Ok(());
        };
        params.truncate(prepared.param_count());
        self.set_results_aside().await;
        // The described types hold, but no row may go straight to the client.
        let direct = Some(DirectOutput { described: &portal.statement, write_rows: &mut |_| false });
        let answer = self.served.execute_here(Request { direct, ..Request::new(prepared, params) }).await?;
        if let Execution::Rows(rows) = answer.into_execution() {
            portal.statement.check_fields(rows.fields())?;
            portal.cursor = Some(Box::new(Cursor::new(rows)));
        }
        Ok(())
    }

    /// Makes a cursor of the portal that a FETCH or MOVE names, if it names one.
    pub(super) async fn share_portal(&mut self, prepared: &Prepared) -> Step {
        match prepared.cursor_use() {
            Some(CursorUse::Reads(name)) if self.portals.get(name).is_some_and(|it| !it.is_cursor) => {
                self.served.session.check_usable_for(prepared)?;
                Box::pin(self.turn_into_cursor(name)).await
            }
            _ => Ok(()),
        }
    }

    async fn turn_into_cursor(&mut self, name: &str) -> Step {
        let (name, mut portal) = self.portals.remove_entry(name).ok_or_else(|| no_portal(name))?;
        let statement = portal.statement.clone();
        let query = statement
            .prepared
            .as_ref()
            .zip(statement.description.fields.clone())
            .filter(|_| !portal.has_failed);
        let Some((prepared, fields)) = query else {
            let message = format!("portal \"{name}\" cannot be run");
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        };
        // A cursor ends with its transaction, as the portal would have.
        self.served.session.begin_implicit_block(self.served.host.now());
        self.open(&mut portal).await?;
        let empty = PortalRows { fields, sent_count: 0, batch: None, rest: None };
        let rows = portal.cursor.take().map_or(Ok(empty), |it| it.into_rows())?;
        let keeping = self.served.session.keep_as_cursor((&name, portal.number), prepared, rows);
        self.served.host.run(until(self.deadline(), keeping)).await?;
        self.portals.insert(name, Portal { is_cursor: true, ..portal });
        Ok(())
    }

    /// Execute, of one of the session's cursors.
    pub(super) async fn execute_cursor(&mut self, name: &str, row_count_max: Option<u64>) -> Step {
        self.served.session.cursor_fields(name).ok_or_else(|| no_portal(name))?;
        let count = row_count_max.map_or("ALL".to_owned(), |it| it.to_string());
        let prepared =
            &self.served.session.prepare(&format!("FETCH FORWARD {count} FROM {}", quoted(name)))?;
        let call = Call { prepared, params: Vec::new(), bound: None, is_last: true, row_count_max };
        let Some(mut cursor) = self.start(call).await? else { return Ok(()) };
        cursor.tag_as_query();
        let portal = self.portals.get(name);
        let formats = portal.map_or(Formats::TEXT, |it| it.formats.clone());
        self.channel.output.catalog = portal.map(|it| it.statement.catalog.clone());
        let sent = self.send_rows(&mut cursor, &formats, row_count_max).await;
        self.channel.output.catalog = None;
        sent
    }

    /// Runs a CLOSE that names a portal. Returns whether nothing is left for the engine to do.
    pub(super) fn close_portal_by_name(&mut self, prepared: &Prepared) -> Step<bool> {
        let Some(CursorUse::Closes(name)) = prepared.cursor_use() else { return Ok(false) };
        self.served.session.check_usable_for(prepared)?;
        let is_done = self.portals.remove(name).is_some_and(|it| !it.is_cursor);
        if is_done {
            self.channel.output.command_complete("CLOSE CURSOR");
        }
        Ok(is_done)
    }

    /// Closes the portals that go with the cursors that a statement has closed.
    pub(super) fn close_portals_after(&mut self, prepared: &Prepared) {
        match prepared.cursor_use() {
            Some(CursorUse::ClosesAll) => self.portals.clear(),
            Some(CursorUse::ClosesLater) => {
                let last = self.served.session.last_portal_kept();
                self.portals.retain(|_, portal| portal.number <= last);
            }
            _ => {}
        }
    }
}
