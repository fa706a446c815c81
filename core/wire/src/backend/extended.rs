//! The extended protocol: Parse makes a statement, Bind a portal of it, Execute runs that. Portals end with
//! their transaction.

use super::copy::until;
use super::portals::Portal;
use super::statement::Call;
use super::{Backend, Ends, Host, Step};
use crate::channel::Transport;
use crate::frontend::{Bind, Target};
use crate::output::Signal;
use crate::violation;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Described, Prepared, Tag, TraceEvent};
use orrery_sql::binary;
use orrery_sql::bind::is_passed_as_text;
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::{SqlType, text};
use std::sync::Arc;

/// A parameter's bytes are read about this much faster than a statement's are parsed.
const VALUE_SPEEDUP: usize = 16;
/// About what an open portal takes beside its parameters.
const PORTAL_BYTES: usize = 16 << 10;

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn parse(&mut self, name: &str, text: &str, oids: Vec<u32>) -> Step {
        if name.is_empty() {
            self.unnamed_statement = None;
        }
        self.served.host.trace(TraceEvent::Text(text));
        let (deadline, prepared) = (self.deadline(), self.served.session.prepare_unless_blank(text)?);
        self.served.host.trace(TraceEvent::Parsed);
        if let Some(prepared) = &prepared {
            self.share_portal(prepared).await?;
        }
        // Binding reads the catalog in the transaction, which a suspended portal may be reading from.
        self.set_results_aside().await;
        let statement = Arc::new(
            self.served.host.run(until(deadline, self.served.session.declare(prepared, oids))).await?,
        );
        match name {
            "" => self.unnamed_statement = Some(statement),
            _ => self.served.session.name_statement(name, statement)?,
        }
        self.channel.output.signal(Signal::ParseComplete);
        Ok(())
    }

    pub(super) async fn bind(&mut self, bind: Bind<'_>) -> Step {
        let (name, statement_name) = (self.text(bind.portal)?, self.text(bind.statement)?);
        let mut statement = self.statement(&statement_name)?;
        let (given, wanted) = (bind.values.len(), statement.description.parameters.len());
        if given != wanted {
            let message = format!(
                "bind message supplies {given} parameters, but prepared statement \"{statement_name}\" requires {wanted}"
            );
            return Err(violation(message).into());
        }
        statement
            .prepared
            .as_ref()
            .map_or(Ok(()), |prepared| self.served.session.check_usable_for(prepared))?;
        if !name.is_empty()
            && (self.portals.contains_key(&*name) || self.served.session.cursor_fields(&name).is_some())
        {
            return Err(
                Error::new(SqlState::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists")).into()
            );
        }
        bind.formats.check(given, "parameters")?;
        let types = &statement.description.parameters;
        let value_bytes: usize = (0..given)
            .filter_map(|index| {
                Some(decoded_bytes(bind.values[index]?, types[index], bind.formats.is_binary(index)))
            })
            .sum();
        let is_counted = !name.is_empty() || value_bytes > PORTAL_BYTES;
        if is_counted && name.is_empty() {
            self.portals.remove("");
        }
        let kept = if is_counted { self.served.session.keep(PORTAL_BYTES + value_bytes)? } else { None };
        let value = |index: usize| match bind.values[index] {
            Some(bytes) => self.served.session.off_thread(bytes.len() / VALUE_SPEEDUP, || {
                self.parameter(bytes, bind.formats.is_binary(index), &statement, index)
            }),
            None => Ok(Datum::Null),
        };
        let params = Some((0..given).map(value).collect::<Result<_>>()?);
        if let Some(prepared) = statement.prepared.as_ref().filter(|prepared| prepared.borrows_fields()) {
            self.share_portal(prepared).await?;
            self.set_results_aside().await;
            let redeclared =
                self.served.session.declare(statement.prepared.clone(), statement.parameter_oids.clone());
            statement = Arc::new(self.served.host.run(redeclared).await?);
        }
        if let Some(fields) = &statement.description.fields {
            bind.result_formats.check(fields.len(), "columns")?;
        }
        let mut portal = Portal { _kept: kept, ..Portal::new(statement, bind.result_formats, params) };
        if !name.is_empty() {
            portal.number = self.served.session.number_portal();
            Box::pin(self.take_snapshot(&mut portal)).await?;
        }
        self.portals.insert(name.into_owned(), portal);
        self.channel.output.signal(Signal::BindComplete);
        Ok(())
    }

    fn parameter(&self, bytes: &[u8], is_binary: bool, statement: &Described, index: usize) -> Result<Datum> {
        let (ty, format) = (statement.description.parameters[index], self.settings.format);
        if ty.element().unwrap_or(ty) == SqlType::Record(0) {
            return Err(Error::unsupported("input of anonymous composite types"));
        }
        let stays_text = is_passed_as_text(ty);
        if is_binary {
            let value = binary::receive(bytes, ty, self.settings.charset, &statement.catalog)?;
            return Ok(if stays_text {
                Datum::Text(text::format(&value, ty, format.lossless()).into())
            } else {
                value
            });
        }
        let written = self.text(bytes)?;
        if stays_text {
            return Ok(Datum::Text(written.into()));
        }
        text::parse_with(&written, ty, format).or_else(|_| {
            // `now`, `today` and similar inputs depend on the transaction's start time, so the engine parses
            // them.
            let at_any_time = text::FormatSettings { now: Some(0), ..format };
            text::parse_with(&written, ty, at_any_time).map(|_| Datum::Text(written.into()))
        })
    }

    pub(super) fn describe(&mut self, target: Target, name: &str) -> Result<()> {
        match (target, self.portals.get(name)) {
            (Target::Statement, _) => {
                let statement = self.statement(name)?;
                self.channel.output.parameter_description(&statement.parameter_oids);
                self.channel.output.row_description(
                    statement.description.fields.as_deref(),
                    statement.signature.as_deref(),
                    None,
                );
            }
            (Target::Portal, Some(portal)) => {
                self.channel.output.row_description(
                    portal.statement.description.fields.as_deref(),
                    portal.statement.signature.as_deref(),
                    Some(&portal.formats),
                );
            }
            (Target::Portal, None) => {
                let fields = self.served.session.cursor_fields(name).ok_or_else(|| no_portal(name))?;
                self.channel.output.row_description(Some(&fields), None, None);
            }
        }
        Ok(())
    }

    pub(super) async fn execute(&mut self, name: &str, row_count_max: Option<u64>) -> Step {
        if self.portals.get(name).is_none_or(|it| it.is_cursor) {
            return Box::pin(self.execute_cursor(name, row_count_max)).await;
        }
        let (name, mut portal) = self.portals.remove_entry(name).ok_or_else(|| no_portal(name))?;
        match portal.statement.prepared.clone() {
            None => self.channel.output.signal(Signal::EmptyQuery),
            Some(prepared) => {
                let begun = self.served.host.now();
                self.channel.output.catalog = Some(portal.statement.catalog.clone());
                let outcome = self.run_portal(&name, &mut portal, &prepared, row_count_max).await;
                self.channel.output.catalog = None;
                self.served.host.observe(
                    &prepared,
                    begun,
                    &self.settings,
                    outcome.as_ref().err().map(Ends::error),
                );
                if let Err(ends) = outcome {
                    self.portals.insert(name, Portal { cursor: None, has_failed: true, ..portal });
                    return Err(ends);
                }
            }
        }
        self.portals.insert(name, portal);
        Ok(())
    }

    async fn run_portal(
        &mut self,
        name: &str,
        portal: &mut Portal,
        prepared: &Arc<Prepared>,
        row_count_max: Option<u64>,
    ) -> Step {
        if let Some(mut params) = portal.params.take() {
            params.truncate(prepared.param_count());
            let (bound, is_last) =
                (Some((&portal.statement, &portal.formats)), self.channel.peek() == Some(b'S'));
            portal.cursor = self.start(Call { prepared, params, bound, is_last, row_count_max }).await?;
        } else if let Some(cursor) = &mut portal.cursor {
            self.served.session.check_usable_for(prepared)?;
            cursor.resume(self.deadline());
        } else if prepared.is_query() && !portal.has_failed {
            self.channel.output.command_complete(Tag { command: "SELECT", row_count: Some(0), notice: None });
        } else {
            self.served.session.check_usable_for(prepared)?;
            let message = format!("portal \"{name}\" cannot be run");
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        }
        match &mut portal.cursor {
            Some(cursor) => self.send_rows(cursor, &portal.formats, row_count_max).await,
            None => Ok(()),
        }
    }

    /// Closing what is not there is no error.
    pub(super) fn close(&mut self, target: Target, name: &str) {
        match target {
            Target::Statement if name.is_empty() => self.unnamed_statement = None,
            Target::Statement => self.served.session.forget_statement(name),
            Target::Portal if self.portals.remove(name).is_some_and(|it| !it.is_cursor) => {}
            Target::Portal => self.served.session.close_cursor(name),
        }
        self.channel.output.signal(Signal::CloseComplete);
    }

    /// Binds a statement that was prepared on another node of the cluster.
    pub(super) async fn bind_if_mirrored(&mut self, name: &str) -> Result<()> {
        let Some(statement) = self.statement(name).ok().filter(|it| it.is_unbound()) else { return Ok(()) };
        self.set_results_aside().await;
        let bound = Arc::new(
            self.served
                .host
                .run(until(self.deadline(), self.served.session.bind_mirrored(statement)))
                .await?,
        );
        if name.is_empty() {
            self.unnamed_statement = Some(bound);
            return Ok(());
        }
        self.served.session.forget_statement(name);
        self.served.session.name_statement(name, bound)
    }

    /// Errors: 26000.
    pub(super) fn statement(&self, name: &str) -> Result<Arc<Described>> {
        if !name.is_empty() {
            return self.served.session.named_statement(name);
        }
        let missing =
            || Error::new(SqlState::INVALID_SQL_STATEMENT_NAME, "unnamed prepared statement does not exist");
        self.unnamed_statement.clone().ok_or_else(missing)
    }
}

pub(super) fn no_portal(name: &str) -> Error {
    Error::new(SqlState::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist"))
}

/// About how much memory a parameter takes once it is decoded. The elements of an array take far more than their bytes.
fn decoded_bytes(sent: &[u8], ty: SqlType, is_binary: bool) -> usize {
    let of_elements = if is_binary { binary::receiving_bytes(sent, ty) } else { parsing_bytes(sent, ty) };
    sent.len().max(of_elements)
}
