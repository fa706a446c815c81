//! Keeps a session on a follower and its counterpart on the leader alike: settings, prepared statements, and a
//! transaction block that has only read so far, or has written only sharded tables.
//!
//! Whichever side has run statements sends the other what changed. So the follower can always start a new
//! counterpart on the next leader.

use crate::session::Session;
use crate::state::described::{Described, StatementDescription};
use crate::state::prepared::CACHED_TEXT_BYTES_MAX;
use crate::state::session::SessionState;
use crate::state::settings::Settings;
use crate::state::settings::image::SettingsImage;
use crate::state::transaction::{BlockDetails, Marks, TransactionBlock};
use crate::statement::{control, describe};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::hash::hash64;
use orrery_base::task::Task;
use orrery_base::{Cause, Error, Result, SqlState, stored};
use orrery_parse::ast::Level;
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_store::sharded::MovedTxn;
use orrery_types::SqlType;
use orrery_types::catalog::access::RoleId;
use std::collections::BTreeMap;
use std::sync::Arc;

const LEVELS: [Level; 4] =
    [Level::ReadUncommitted, Level::ReadCommitted, Level::RepeatableRead, Level::Serializable];

/// See [`orrery_expr::functions::SessionSequences::image`].
type SequencesImage = (BTreeMap<u32, i64>, Option<u32>);

/// What the other side is known to have.
#[derive(Default)]
pub struct Mirrored {
    settings: Arc<Settings>,
    image: SettingsImage,
    sequences: SequencesImage,
    statements: Arc<BTreeMap<String, Arc<Described>>>,
}

/// What one side sends the other.
#[derive(Default, PartialEq)]
pub struct SessionChanges {
    settings: Option<SettingsImage>,
    /// Comes with the settings. A new role of the same name must not take the session over.
    login: Option<u32>,
    /// `None` for one that was closed.
    statements: Vec<(String, Option<StatementImage>)>,
    pub unnamed: Option<StatementImage>,
    pub block: Option<BlockImage>,
    /// The state of the block's [`MovedTxn`].
    pub moved: Option<Bytes>,
    sequences: Option<SequencesImage>,
}
stored!(SessionChanges { settings, login, statements, unnamed, block, moved, sequences });

/// A prepared statement, with what its client was told.
#[derive(Clone, PartialEq)]
pub struct StatementImage {
    text: String,
    /// 0 for a parameter whose type was inferred.
    declared_oids: Vec<u32>,
    parameter_oids: Vec<u32>,
    columns_hash: u64,
    prepared_at: u64,
    is_from_sql: bool,
}
stored!(StatementImage { text, declared_oids, parameter_oids, columns_hash, prepared_at, is_from_sql });

/// The modes, the start and the settings of a transaction block.
#[derive(Clone, Default, PartialEq)]
pub struct BlockImage {
    level: usize,
    read_only: bool,
    deferrable: bool,
    pub is_implicit: bool,
    start: u64,
    /// If it has changed any: those that outlast its commit, and after SET LOCAL those in force.
    settings: Vec<SettingsImage>,
    details: BlockDetails,
}

/// In the stored level of a [`BlockImage`], this bit says that its details follow. Release 0.1.0 lacks them.
const HAS_DETAILS: usize = 1 << 4;

impl Stored for BlockImage {
    fn put(&self, out: &mut Vec<u8>) {
        let has_details = self.details != BlockDetails::default();
        (self.level | if has_details { HAS_DETAILS } else { 0 }).put(out);
        [self.read_only, self.deferrable, self.is_implicit].iter().for_each(|flag| flag.put(out));
        self.start.put(out);
        self.settings.put(out);
        if has_details {
            self.details.put(out);
        }
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let level = usize::take(input)?;
        Some(BlockImage {
            level: level & !HAS_DETAILS,
            read_only: Stored::take(input)?,
            deferrable: Stored::take(input)?,
            is_implicit: Stored::take(input)?,
            start: Stored::take(input)?,
            settings: Stored::take(input)?,
            details: if level & HAS_DETAILS == 0 { BlockDetails::default() } else { Stored::take(input)? },
        })
    }
}

impl SessionChanges {
    /// Leaves the other side's settings as they are.
    pub fn leave_settings(&mut self) {
        self.settings = None;
    }

    /// Becomes what both would do, one after the other, to a new session. The block is that of `later`.
    pub(super) fn absorb(&mut self, later: SessionChanges) {
        self.settings = later.settings.or(self.settings.take());
        self.sequences = later.sequences.or(self.sequences.take());
        self.block = later.block;
        for (name, image) in later.statements {
            self.statements.retain(|(known, _)| *known != name);
            self.statements.extend(image.map(|image| (name, Some(image))));
        }
    }
}

impl BlockImage {
    fn new(block: &TransactionBlock, settings: Vec<SettingsImage>) -> Option<BlockImage> {
        let TransactionBlock { read_only, deferrable, is_implicit, start, .. } = *block;
        let level = LEVELS.iter().position(|level| *level == block.level)?;
        let details = BlockDetails::default();
        Some(BlockImage { level, read_only, deferrable, is_implicit, start, settings, details })
    }

    pub(super) fn without_settings(self) -> BlockImage {
        BlockImage { settings: Vec::new(), ..self }
    }
}

impl StatementImage {
    pub fn of(statement: &Described) -> StatementImage {
        let declared = statement.prepared.iter().flat_map(|it| it.declared()).zip(&statement.parameter_oids);
        let columns = statement.description.fields.iter().flatten();
        let hash = columns.fold(0, |hash, it| hash64(hash ^ type_oid(it.ty) as u64, it.name.as_bytes()));
        StatementImage {
            text: statement
                .prepared
                .as_ref()
                .map(|prepared| prepared.parsed.commented_text().to_string())
                .unwrap_or_default(),
            declared_oids: declared.map(|(ty, oid)| if *ty == SqlType::Unknown { 0 } else { *oid }).collect(),
            parameter_oids: statement.parameter_oids.clone(),
            columns_hash: statement.mirrored_columns.unwrap_or(hash),
            prepared_at: statement.prepared_at,
            is_from_sql: statement.is_from_sql,
        }
    }
}

impl Session {
    /// Whether the session has something that exists only on the leader: advisory locks, subscriptions or
    /// temporary objects.
    pub fn has_leader_state(&self) -> bool {
        let has_other =
            self.handle.slot.with(|it| it.temporary.is_some() || !it.channels.listened().is_empty());
        has_other == Some(true) || self.holds_advisory_locks()
    }

    /// For a counterpart: whether it has something that a new counterpart could not be given. `was_pinned` is the last answer.
    pub fn is_pinned_to_leader(&self, was_pinned: bool) -> bool {
        match self.transaction_status() {
            // Of what a transaction has acquired, only advisory locks would outlast its rollback.
            Some(_) => was_pinned || self.holds_advisory_locks(),
            None => self.has_leader_state() || self.has_cursors(),
        }
    }

    pub fn has_cursors(&self) -> bool {
        self.handle.slot.with(|it| !it.cursors.declarations().is_empty()) == Some(true)
    }

    /// Whether the open block, if there is one, could go on elsewhere. It must have begun on a follower.
    pub fn can_move(&self) -> bool {
        // Cursors that outlast a transaction stay behind, and do not keep later ones here.
        let has_cursors = self.has_cursors();
        let can_move = |it: &TransactionBlock| it.can_move() && !(has_cursors && it.read_only);
        self.handle.slot.with(|it| it.explicit.as_ref().is_none_or(can_move)) == Some(true)
    }

    /// Like [`Session::can_move`], for a caller that moves the block with [`Session::take_whole_block`].
    pub fn can_move_whole(&self) -> bool {
        let store = &self.handle.db.store;
        let moves_with_details = |block: &TransactionBlock| match block.can_only_end() {
            // The text that ends it may go on with statements that need the leader.
            true => store.members_are_upgraded(),
            false => {
                store.has_upgraded_shards()
                    && block.can_move_with_details()
                    && (!block.read_only || block.leased_txn().is_some())
            }
        };
        self.can_move()
            || self.handle.slot.with(|state| state.explicit.as_ref().is_some_and(moves_with_details))
                == Some(true)
    }

    /// Shows in `pg_stat_activity` which statement the leader runs for the session, if any, and in what block.
    pub fn show_forwarded(&self, text: Option<&[u8]>, block: Option<bool>, now: u64) {
        let shown = |it: &[u8]| {
            if it.len() > CACHED_TEXT_BYTES_MAX {
                String::new()
            } else {
                String::from_utf8_lossy(it).into_owned()
            }
        };
        self.handle.slot.with(|state| {
            let mut latest = orrery_base::task::lock(&state.activity.latest);
            (latest.queued, latest.is_forwarded, latest.block, latest.begun) =
                (text.map(shown), text.is_some(), block, now);
        });
    }

    /// Must precede [`Session::take_block`] if [`Session::writes_on_follower`]. Errors: 40001, 57P03.
    pub fn move_transaction(&self) -> Task<Result<MovedTxn>> {
        self.handle.task(|session, cx| async move {
            let leased_txn = |state: &mut SessionState| {
                let block = state.explicit.as_mut()?;
                let txn = block.leased_txn().cloned()?;
                if orrery_base::injected_bug!(session.db.hooks, ShardMoveDropsChecks) {
                    block.deferred = Arc::default();
                }
                Some(block.prepare_move().map(|()| txn))
            };
            let txn = session.slot.with(leased_txn).flatten();
            txn.ok_or_else(|| Error::internal("no transaction is to be moved"))??.move_to_leader(&cx).await
        })
    }

    /// Whether the open block has a transaction. Before the session's first statement in it, that has moved here with its locks.
    pub fn has_begun_transaction(&self) -> bool {
        self.handle.slot.with(|it| it.explicit.as_ref().is_some_and(|it| it.txn.is_some())) == Some(true)
    }

    /// [`Session::take_block`] with the block's savepoints and its snapshot, if the cluster can take them.
    pub fn take_whole_block(&self) -> Option<BlockImage> {
        let details =
            self.handle.slot.with(|state| state.explicit.as_ref().map(TransactionBlock::details)).flatten();
        let details = details.filter(|_| self.handle.db.store.members_are_upgraded()).unwrap_or_default();
        self.take_block().map(|image| BlockImage { details, ..image })
    }

    /// Ends the open block here, so that it can go on elsewhere.
    pub fn take_block(&self) -> Option<BlockImage> {
        let mut state = self.handle.slot.borrow()?;
        let (mut block, mut settings) = (state.explicit.take()?, Vec::new());
        assert!(block.leased_txn().is_none(), "its writes would be lost");
        block.txn.iter().for_each(|txn| txn.rollback());
        if let Some(before) = block.settings_after(false) {
            settings.extend(block.settings_after(true).map(|it| it.image()));
            settings.push(std::mem::replace(&mut state.settings, before).image());
        }
        BlockImage::new(&block, settings)
    }

    /// An empty block that can stand for the open one on the other side. It shows the settings that are in force here.
    pub fn stand_in_block(&self, known: &Mirrored) -> Option<BlockImage> {
        let state = self.handle.slot.borrow()?;
        let has_changed = !Arc::ptr_eq(&known.settings, &state.settings);
        BlockImage::new(state.explicit.as_ref()?, Vec::from_iter(has_changed.then(|| state.settings.image())))
    }

    /// The inverse of [`Session::take_block`].
    pub fn put_block(&self, image: BlockImage) {
        let level = LEVELS.get(image.level).copied().unwrap_or(Level::Serializable);
        let mut block = TransactionBlock::new(level, image.read_only, image.start);
        (block.deferrable, block.is_implicit) = (image.deferrable, image.is_implicit);
        self.handle.slot.with(|state| {
            state.channels.roll_back_to(0);
            let marks = Marks { cursors: state.cursors.count(), channels: state.channels.mark() };
            if block.adopt_details(&image.details, &state.settings, marks).is_err() {
                block.failed = true;
            }
            for (settings, is_local) in image.settings.iter().zip([false, true]) {
                block.before_set(&state.settings, is_local);
                block.failed |= Arc::make_mut(&mut state.settings).apply_image(settings).is_err();
            }
            state.explicit = Some(block);
        });
    }

    /// Returns what the other side lacks. A block's settings wait for its end, which may undo them.
    pub fn changes(&self, known: &mut Mirrored) -> SessionChanges {
        let mut changes = SessionChanges::default();
        let Some(state) = self.handle.slot.borrow() else { return changes };
        // The next block may be open by then, as after COMMIT AND CHAIN.
        let committed =
            state.explicit.as_ref().and_then(TransactionBlock::settings_at_begin).unwrap_or(&state.settings);
        if !Arc::ptr_eq(&known.settings, committed) {
            known.settings = committed.clone();
            if std::mem::replace(&mut known.image, committed.image()) != known.image {
                changes.settings = Some(known.image.clone());
                changes.login = state.login.as_ref().and_then(|it| it.id).map(|it| it.0);
            }
        }
        if std::mem::replace(&mut known.sequences, state.sequences.image()) != known.sequences {
            changes.sequences = Some(known.sequences.clone());
        }
        if !Arc::ptr_eq(&known.statements, &state.prepared) {
            let before = std::mem::replace(&mut known.statements, state.prepared.clone());
            let closed = before.keys().filter(|name| !state.prepared.contains_key(*name));
            changes.statements.extend(closed.map(|name| (name.clone(), None)));
            for (name, statement) in state.prepared.iter() {
                let is_same = |old: &Arc<Described>| {
                    Arc::ptr_eq(old, statement) || StatementImage::of(old) == StatementImage::of(statement)
                };
                if !before.get(name).is_some_and(is_same) {
                    changes.statements.push((name.clone(), Some(StatementImage::of(statement))));
                }
            }
        }
        changes
    }

    /// Applies the other side's changes, and returns its unnamed statement. Errors: those of SET and of parsing; 53200; 40001 if a moved transaction is lost.
    pub fn apply_changes(
        &self,
        changes: SessionChanges,
        known: &mut Mirrored,
    ) -> Result<Option<Arc<Described>>> {
        for (name, image) in changes.statements {
            self.forget_statement(&name);
            image.map_or(Ok(()), |it| self.name_statement(&name, self.unbound(it)?))?;
        }
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        if let Some(image) = changes.settings {
            Arc::make_mut(&mut state.settings).apply_image(&image)?;
            (known.settings, known.image) = (state.settings.clone(), image);
        }
        if let Some((login, id)) = state.login.as_mut().zip(changes.login) {
            login.id = Some(RoleId(id));
        }
        if let Some(image) = changes.sequences {
            state.sequences.apply_image(image.clone());
            known.sequences = image;
        }
        known.statements = state.prepared.clone();
        drop(state);
        let level = changes.block.as_ref().and_then(|block| LEVELS.get(block.level)).copied();
        let snapshot = changes.block.as_ref().and_then(|block| block.details.snapshot);
        changes.block.into_iter().for_each(|it| self.put_block(it));
        if let Some(moved) = changes.moved {
            let txn = self.handle.db.store.resume_moved(
                &moved,
                level.unwrap_or(Level::ReadCommitted).isolation(),
                snapshot,
            )?;
            self.handle.slot.with(|it| it.explicit.as_mut().map(|it| it.txn = Some(txn)));
        }
        changes.unnamed.map(|it| self.unbound(it)).transpose()
    }

    /// It is not bound yet, because this node may not have its tables: see [`Session::bind_mirrored`].
    fn unbound(&self, image: StatementImage) -> Result<Arc<Described>> {
        let catalog = self
            .handle
            .db
            .schema
            .current_with_epoch()
            .map_or_else(|| control::no_catalog().clone(), |it| it.1);
        let types = |oids: &[u32]| {
            Vec::from_iter(oids.iter().map(|it| type_of_oid(&catalog, *it).unwrap_or(SqlType::Unknown)))
        };
        let prepared =
            self.prepare_unless_blank(&image.text)?.map(|it| it.with_declared(&types(&image.declared_oids)));
        let description = StatementDescription { parameters: types(&image.parameter_oids), fields: None };
        Ok(Arc::new(Described {
            parameter_oids: image.parameter_oids,
            is_from_sql: image.is_from_sql,
            mirrored_columns: Some(image.columns_hash),
            ..Described::new(prepared, description, catalog, image.prepared_at)
        }))
    }

    /// Binds a statement for which [`Described::is_unbound`] holds. Errors: those of binding; 0A000 if its columns
    /// are not what the client was told.
    pub fn bind_mirrored(&self, statement: Arc<Described>) -> Task<Result<Described>> {
        self.handle.task(move |session, cx| async move {
            let (told, prepared) = (StatementImage::of(&statement), &statement.prepared);
            let bound = match describe::declared(&session, &cx, prepared.clone(), &told.declared_oids).await {
                Ok(bound) if bound.parameter_oids == told.parameter_oids => bound,
                _ => describe::declared(&session, &cx, prepared.clone(), &told.parameter_oids).await?,
            };
            if StatementImage::of(&bound).columns_hash != told.columns_hash
                && !prepared.as_ref().is_some_and(|it| it.borrows_fields())
            {
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, Described::STALE)
                    .caused_by(Cause::ResultTypeChanged));
            }
            Ok(Described { prepared_at: told.prepared_at, is_from_sql: told.is_from_sql, ..bound })
        })
    }
}
