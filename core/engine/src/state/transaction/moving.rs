//! What a transaction block takes along when it moves from a follower to the leader of a sharded database: its
//! savepoints, its snapshot and its deferred checks. A leader of release 0.1.0 cannot take those.

use super::{Marks, NamedSavepoint, OwnCatalog, TransactionBlock};
use crate::state::settings::Settings;
use crate::state::settings::image::SettingsImage;
use orrery_base::kv::{Isolation, Savepoint, Transaction};
use orrery_base::{Result, Timestamp, stored};
use orrery_exec::{ConstraintModes, MovedCheck};
use std::sync::Arc;

#[derive(Clone, Default, PartialEq)]
pub(crate) struct BlockDetails {
    savepoints: Vec<SavepointImage>,
    /// At REPEATABLE READ, once a statement has read.
    pub(crate) snapshot: Option<Timestamp>,
    only_locked: bool,
    failed: bool,
    hides_values: bool,
    checks: Vec<MovedCheck>,
}

stored!(BlockDetails { savepoints, snapshot, only_locked, failed, hides_values, checks });

/// What is taken from a block's transaction before that moves.
#[derive(Default)]
pub(super) struct MovedParts {
    snapshot: Option<Timestamp>,
    checks: Vec<MovedCheck>,
}

#[derive(Clone, PartialEq)]
struct SavepointImage {
    name: String,
    /// This is `None` unless the transaction moves with the block.
    mark: Option<u64>,
    settings: SettingsImage,
    settings_session: Option<SettingsImage>,
    read_only: bool,
    hides_values: bool,
    check_count: usize,
}

stored!(SavepointImage { name, mark, settings, settings_session, read_only, hides_values, check_count });

impl TransactionBlock {
    /// Whether the block could go on elsewhere with its [`BlockDetails`].
    pub(crate) fn can_move_with_details(&self) -> bool {
        let is_leased = self.txn.as_ref().is_some_and(|txn| txn.uses_leases());
        let has_snapshot = self.txn.is_some() && self.level.isolation() != Isolation::ReadCommitted;
        is_leased || !has_snapshot
    }

    /// Whether the block has failed without a savepoint. It has no transaction left then.
    pub(crate) fn can_only_end(&self) -> bool {
        self.failed && !self.has_savepoints()
    }

    /// Must be called before the block's transaction moves, which ends it here.
    pub(crate) fn prepare_move(&mut self) -> Result<()> {
        let has_snapshot = self.level.isolation() != Isolation::ReadCommitted && !self.only_locked;
        let snapshot = self.txn.as_ref().filter(|_| has_snapshot).map(|txn| txn.snapshot_timestamp());
        self.moved = MovedParts { snapshot, checks: self.deferred.to_moved()? };
        Ok(())
    }

    pub(crate) fn details(&self) -> BlockDetails {
        let is_leased = self.txn.as_ref().is_some_and(|txn| txn.uses_leases());
        let image = |savepoint: &NamedSavepoint| SavepointImage {
            name: savepoint.name.clone(),
            mark: savepoint.at.filter(|_| is_leased).map(|Savepoint(mark)| mark),
            settings: savepoint.settings.image(),
            settings_session: savepoint.settings_session.as_ref().map(|settings| settings.image()),
            read_only: savepoint.read_only,
            hides_values: savepoint.own.hides_values,
            check_count: savepoint.modes.check_count(),
        };
        BlockDetails {
            savepoints: self.savepoints.iter().map(image).collect(),
            snapshot: self.moved.snapshot,
            checks: self.moved.checks.clone(),
            only_locked: self.only_locked && is_leased,
            failed: self.failed,
            hides_values: self.own.hides_values && is_leased,
        }
    }

    /// `base` are the session's settings before the block, and `marks` its present ones. Errors: those of SET.
    pub(crate) fn adopt_details(
        &mut self,
        details: &BlockDetails,
        base: &Settings,
        marks: Marks,
    ) -> Result<()> {
        let settings_of = |image: &SettingsImage| {
            let mut settings = base.clone();
            settings.apply_image(image).map(|()| settings)
        };
        for image in &details.savepoints {
            self.savepoints.push(NamedSavepoint {
                name: image.name.clone(),
                at: image.mark.map(Savepoint),
                own: OwnCatalog { hides_values: image.hides_values, ..OwnCatalog::default() },
                settings: settings_of(&image.settings)?,
                settings_session: image.settings_session.as_ref().map(settings_of).transpose()?.map(Arc::new),
                marks,
                read_only: image.read_only,
                modes: ConstraintModes::after_checks(image.check_count),
            });
        }
        self.deferred.add_moved(&details.checks);
        self.only_locked = details.only_locked;
        self.failed |= details.failed;
        self.own.hides_values = details.hides_values;
        Ok(())
    }
}
