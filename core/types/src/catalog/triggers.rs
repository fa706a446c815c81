//! Triggers. They are stored with their table's or view's policies, in its [`super::access::Security`].
//!
//! A partition has no copies of its parents' row triggers: [`Catalog::triggers_of`] looks them up, so ATTACH and DETACH change none.

use super::{Catalog, Definition};

#[derive(Clone, Debug, PartialEq)]
pub struct Trigger {
    pub id: u32,
    pub name: String,
    pub kind: TriggerKind,
    /// UPDATE OF, by ordinal.
    pub columns: Vec<usize>,
    /// WHEN, over two columns of the relation's row type that are called `old` and `new`.
    pub condition: Option<Definition>,
    pub function: TriggerFunction,
    pub firing: Firing,
    /// The partitions for which ENABLE or DISABLE said otherwise.
    pub partition_firings: Vec<(u32, Firing)>,
    pub comment: Option<String>,
}

/// The clauses of CREATE TRIGGER that name no other object.
#[derive(Clone, Debug, PartialEq)]
pub struct TriggerKind {
    pub timing: Timing,
    /// In order, each once.
    pub operations: Vec<Operation>,
    pub is_for_row: bool,
    /// Of a constraint trigger: DEFERRABLE, INITIALLY DEFERRED.
    pub constraint: Option<(bool, bool)>,
    /// OLD TABLE, NEW TABLE
    pub transition_names: [Option<String>; 2],
    pub arguments: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum TriggerFunction {
    User(u32),
    BuiltIn(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    Before,
    After,
    InsteadOf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Insert,
    Delete,
    Update,
    Truncate,
}

/// Under which `session_replication_role` a trigger fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Firing {
    Origin,
    Replica,
    Always,
    Disabled,
}

impl Timing {
    pub const ALL: [Timing; 3] = [Timing::Before, Timing::After, Timing::InsteadOf];

    pub fn name(self) -> &'static str {
        ["BEFORE", "AFTER", "INSTEAD OF"][self as usize]
    }
}

impl Operation {
    pub const ALL: [Operation; 4] =
        [Operation::Insert, Operation::Delete, Operation::Update, Operation::Truncate];

    pub fn name(self) -> &'static str {
        ["INSERT", "DELETE", "UPDATE", "TRUNCATE"][self as usize]
    }
}

impl Firing {
    pub const ALL: [Firing; 4] = [Firing::Origin, Firing::Replica, Firing::Always, Firing::Disabled];

    /// What stands before TRIGGER in ALTER TABLE.
    pub fn clause(self) -> &'static str {
        ["ENABLE", "ENABLE REPLICA", "ENABLE ALWAYS", "DISABLE"][self as usize]
    }
}

/// A trigger as it applies to one relation.
#[derive(Clone, Copy)]
pub struct AppliedTrigger<'a> {
    /// The relation that it was created on.
    pub owner: u32,
    pub trigger: &'a Trigger,
    pub firing: Firing,
}

impl Catalog {
    /// The triggers of a table or view, and the row triggers of the tables that it is a partition of, in the order in which they fire.
    pub fn triggers_of(&self, id: u32) -> Vec<AppliedTrigger<'_>> {
        let line: Vec<u32> = self
            .table_by_id(id)
            .map_or(vec![id], |table| self.partition_line(table).iter().map(|it| it.id.0).collect());
        let mut all = Vec::new();
        for &owner in &line {
            for trigger in
                self.access.of(owner).triggers.iter().filter(|it| owner == id || it.kind.is_for_row)
            {
                let nearest =
                    line.iter().find_map(|id| trigger.partition_firings.iter().find(|it| it.0 == *id));
                all.push(AppliedTrigger {
                    owner,
                    trigger,
                    firing: nearest.map_or(trigger.firing, |it| it.1),
                });
            }
        }
        all.sort_by_key(|it| &it.trigger.name);
        all
    }

    /// All triggers, each with the relation that it was created on.
    pub fn triggers(&self) -> impl Iterator<Item = (u32, &Trigger)> {
        self.access
            .objects
            .iter()
            .flat_map(|(id, it)| it.triggers.iter().map(|trigger| (*id, trigger)))
            .filter(|it| self.relation_name(it.0).is_some())
    }
}
