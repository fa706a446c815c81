//! Encodes changes as the messages of PostgreSQL's plugin `pgoutput`.

use super::options::Options;
use super::table_output::{Operation, TableOutput};
use crate::state::changes::reader::{Change, ChangeBatch};
use crate::state::settings::Settings;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::EvalContext;
use orrery_sql::binary::send_field;
use orrery_sql::bind::ObjectNames;
use orrery_sql::system::{column_modifier, oids, type_oid};
use orrery_store::{LoggedCommit, Lsn};
use orrery_types::catalog::{Catalog, Column};
use orrery_types::changes::{ChangeKind, RelationId};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, names, text};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Each TRUNCATE and each chunk adds one.
const CACHED_TABLE_COUNT_MAX: usize = 1024;
/// PostgreSQL takes no longer message.
const MESSAGE_BYTES_MAX: usize = 1 << 30;

/// A message of `pgoutput`.
pub struct ChangeMessage {
    /// Each change has its own, and a Commit has its transaction's end. It is 0 for Relation and Type, which depend on the connection.
    pub position: Lsn,
    pub xid: u32,
    pub bytes: Vec<u8>,
}

/// Microseconds since 2000, as the replication protocol counts time.
pub fn protocol_time(time: Micros) -> [u8; 8] {
    time.wrapping_sub(946_684_800_000_000).to_be_bytes()
}

pub(super) struct Encoder {
    pub(super) options: Options,
    /// The newest, for the names of types and objects.
    catalog: Arc<Catalog>,
    /// For the types met so far that may hold a `regclass` or the like.
    object_names: Vec<(SqlType, Option<ObjectNames>)>,
    pub(super) settings: Arc<Settings>,
    pub(super) messages: Vec<ChangeMessage>,
    tables: BTreeMap<RelationId, Arc<TableOutput>>,
    /// By OID: the definition that the subscriber has, and its Relation message.
    described: BTreeMap<u32, (Arc<TableOutput>, Vec<u8>)>,
    commit: LoggedCommit,
    /// The position of the transaction's last change; `None` until its Begin is sent.
    position: Option<Lsn>,
    /// Tables that refer to each other must be truncated in one message.
    truncated: BTreeSet<u32>,
}

impl Encoder {
    pub(super) fn new(options: Options, catalog: Arc<Catalog>, settings: Arc<Settings>) -> Encoder {
        let (messages, tables, described, truncated) = Default::default();
        let commit = LoggedCommit { start: Lsn::FIRST, end: Lsn::FIRST, txn: 0, time: 0 };
        Encoder {
            options,
            catalog,
            object_names: Vec::new(),
            settings,
            messages,
            tables,
            described,
            commit,
            position: None,
            truncated,
        }
    }

    pub(super) fn set_catalog(&mut self, catalog: Arc<Catalog>) {
        if !Arc::ptr_eq(&self.catalog, &catalog) {
            self.object_names.clear();
        }
        self.catalog = catalog;
    }

    /// The number of an object means nothing to a subscriber, so it gets the name.
    fn object_names(&mut self, ty: SqlType) -> Result<Option<&ObjectNames>> {
        if !matches!(ty.element().unwrap_or(ty), SqlType::Reg(_) | SqlType::Record(_)) {
            return Ok(None);
        }
        if self.object_names.iter().all(|(known, _)| *known != ty) {
            // A subscriber reads the names with an empty search path, so each needs its schema.
            let catalog = Catalog { path: Some([].into()), ..Catalog::clone(&self.catalog) };
            self.object_names.push((ty, ObjectNames::of(&catalog, ty)?));
        }
        Ok(self.object_names.iter().find(|(known, _)| *known == ty).and_then(|(_, names)| names.as_ref()))
    }

    /// Errors: 0A000, 22P05, 54000, and those of a row filter.
    pub(super) fn encode(&mut self, batch: &ChangeBatch, context: &EvalContext<'_>) -> Result<()> {
        self.commit = batch.commit;
        batch.changes.iter().try_for_each(|it| self.change(it, context))?;
        if batch.is_last {
            self.end_truncate();
            if self.position.take().is_some() {
                let LoggedCommit { end, time, .. } = self.commit;
                self.push(
                    end,
                    [&b"C\0"[..], &self.commit_position(), &end.to_key(), &protocol_time(time)].concat(),
                );
            }
        }
        Ok(())
    }

    fn change(&mut self, change: &Change, context: &EvalContext<'_>) -> Result<()> {
        let (output, old, new) = (self.output_of(change)?, change.old.as_deref(), change.new.as_deref());
        let operation: Operation = match (old, new) {
            (None, _) => |it| it.insert,
            (_, None) => |it| it.delete,
            _ => |it| it.update,
        };
        match change.kind {
            ChangeKind::Insert | ChangeKind::Update | ChangeKind::Delete => self.row(
                &output,
                output.filter(operation, old, context)?,
                output.filter(operation, new, context)?,
            ),
            ChangeKind::Erased => {
                // The row filter cannot judge values that are gone.
                let keyed = output.for_erased_row().map_or_else(|| output.clone(), Arc::new);
                self.row(
                    &keyed,
                    old.filter(|_| output.publishes(operation) && !keyed.route.key.is_empty()),
                    None,
                )?;
                self.row(&output, None, output.filter(operation, new, context)?)
            }
            ChangeKind::Truncate if output.publishes(|it| it.truncate) => {
                self.truncated.insert(output.oid);
                self.describe(&output)
            }
            // The protocol has no message for a change of the schema.
            ChangeKind::Truncate | ChangeKind::Start | ChangeKind::Reset | ChangeKind::DropChunk => Ok(()),
        }
    }

    fn output_of(&mut self, change: &Change) -> Result<Arc<TableOutput>> {
        let id = RelationId::of(&change.relation.table);
        if let Some(known) = self.tables.get(&id) {
            return Ok(known.clone());
        }
        if self.tables.len() >= CACHED_TABLE_COUNT_MAX {
            (self.tables, self.described) = Default::default();
        }
        let output = TableOutput::new(&self.catalog, &change.relation, &self.options)?;
        Ok(self.tables.entry(id).or_insert(Arc::new(output)).clone())
    }

    /// An UPDATE of which the filter passes only one side is an INSERT or a DELETE.
    fn row(&mut self, output: &Arc<TableOutput>, old: Option<&[Datum]>, new: Option<&[Datum]>) -> Result<()> {
        let (is_full, key) = (output.route.identity == b'f', &output.route.key);
        let (tag, old) = match (old, new) {
            (None, None) => return Ok(()),
            (None, Some(_)) => (b'I', None),
            (Some(_), None) => (b'D', old),
            (Some(from), Some(to)) => {
                (b'U', old.filter(|_| is_full || key.iter().any(|it| !from[*it].identical(&to[*it]))))
            }
        };
        self.end_truncate();
        self.describe(output)?;
        let mut out = [&[tag][..], &output.oid.to_be_bytes()].concat();
        old.map_or(Ok(()), |row| self.tuple(&mut out, if is_full { b'O' } else { b'K' }, output, row))?;
        new.map_or(Ok(()), |row| self.tuple(&mut out, b'N', output, row))?;
        self.push_change(out);
        Ok(())
    }

    /// `kind` is `N` for a new row, `O` for an old one, or `K` for its key alone.
    fn tuple(&mut self, out: &mut Vec<u8>, kind: u8, output: &TableOutput, row: &[Datum]) -> Result<()> {
        let (charset, mut shown) = (self.settings.charset, String::new());
        out.push(kind);
        out.extend((output.route.columns.len() as u16).to_be_bytes());
        for &ordinal in &output.route.columns {
            let (value, ty) = (&row[ordinal], output.table.columns[ordinal].ty);
            if value.is_null() || kind == b'K' && !output.route.key.contains(&ordinal) {
                out.push(b'n');
            } else if self.options.is_binary && has_portable_binary(ty) {
                out.push(b'b');
                send_field(out, value, ty, charset, Some(&self.catalog))?;
            } else {
                shown.clear();
                let format = self.settings.format;
                match self.object_names(ty)? {
                    Some(names) => shown = names.format(value, format)?,
                    None => text::format_into(&mut shown, value, ty, format),
                }
                let encoded = charset.encode(&shown)?;
                out.push(b't');
                out.extend((encoded.len() as u32).to_be_bytes());
                out.extend_from_slice(&encoded);
            }
            if out.len() > MESSAGE_BYTES_MAX {
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a row is too long to be sent"));
            }
        }
        Ok(())
    }

    /// Sends what must precede a change: Begin, and the table's definition unless the subscriber has it.
    fn describe(&mut self, output: &Arc<TableOutput>) -> Result<()> {
        if self.position.is_none() {
            let LoggedCommit { start, time, .. } = self.commit;
            self.position = Some(start);
            self.push(
                Lsn(start.0 + 1),
                [&b"B"[..], &self.commit_position(), &protocol_time(time), &self.xid().to_be_bytes()]
                    .concat(),
            );
        }
        if self.described.get(&output.oid).is_some_and(|it| Arc::ptr_eq(&it.0, output)) {
            return Ok(());
        }
        let (route, mut messages) = (&output.route, Vec::new());
        let mut out = self.named(b'R', output.oid, &route.schema, &route.name)?;
        out.push(route.identity);
        out.extend((route.columns.len() as u16).to_be_bytes());
        for ordinal in &route.columns {
            let column = &output.table.columns[*ordinal];
            out.push(route.key.contains(ordinal).into());
            self.string(&mut out, &column.name)?;
            out.extend((type_oid(column.ty) as u32).to_be_bytes());
            out.extend((column_modifier(column) as u32).to_be_bytes());
            messages.extend(self.type_message(column)?);
        }
        if self.described.insert(output.oid, (output.clone(), out.clone())).is_none_or(|it| it.1 != out) {
            messages.into_iter().chain([out]).for_each(|it| self.push(Lsn(0), it));
        }
        Ok(())
    }

    /// Names a type that is not built in. One that was dropped since is called `text`.
    fn type_message(&self, column: &Column) -> Result<Option<Vec<u8>>> {
        let (catalog, oid, element) = (&self.catalog, type_oid(column.ty), column.ty.element());
        let (schema, name) =
            match catalog.type_id(element.unwrap_or(column.ty)).and_then(|it| catalog.name_by_id(it)) {
                Some(stored) => (catalog.schema_name(stored), names::last(stored)),
                None if oid >= oids::FIRST_USER => ("", "text"),
                None => return Ok(None),
            };
        self.named(b'Y', oid as u32, schema, &format!("{}{name}", element.map_or("", |_| "_"))).map(Some)
    }

    fn end_truncate(&mut self) {
        if !self.truncated.is_empty() {
            let mut out = [&b"T"[..], &(self.truncated.len() as u32).to_be_bytes(), &[0]].concat();
            out.extend(std::mem::take(&mut self.truncated).into_iter().flat_map(u32::to_be_bytes));
            self.push_change(out);
        }
    }

    fn named(&self, tag: u8, oid: u32, schema: &str, name: &str) -> Result<Vec<u8>> {
        let mut out = [&[tag][..], &oid.to_be_bytes()].concat();
        self.string(&mut out, schema)?;
        self.string(&mut out, name).map(|()| out)
    }

    fn string(&self, out: &mut Vec<u8>, text: &str) -> Result<()> {
        out.extend_from_slice(&self.settings.charset.encode(text)?);
        out.push(0);
        Ok(())
    }

    /// Subscribers expect it after the transaction's changes and before its end.
    fn commit_position(&self) -> [u8; 8] {
        (self.commit.end.0 - 1).to_be_bytes()
    }

    /// PostgreSQL reserves the numbers below 3.
    fn xid(&self) -> u32 {
        (self.commit.txn as u32).max(3)
    }

    fn push_change(&mut self, bytes: Vec<u8>) {
        let position = Lsn(self.position.unwrap_or(self.commit.start).0 + 1);
        self.position = Some(position);
        self.push(position, bytes);
    }

    fn push(&mut self, position: Lsn, bytes: Vec<u8>) {
        self.messages.push(ChangeMessage { position, xid: self.xid(), bytes });
    }
}

/// The binary form of the others has OIDs of this database in it. The protocol lets each value choose its form.
fn has_portable_binary(ty: SqlType) -> bool {
    !matches!(ty.element().unwrap_or(ty), SqlType::Reg(_) | SqlType::Record(_))
        && ty.element().is_none_or(|it| type_oid(it) < oids::FIRST_USER)
}
