//! What other changes of the schema mean to policies, which are kept as texts.
//!
//! Invariant: no change makes a name in a policy mean something else. Where it would, the text follows what was renamed; where that does
//! not help, the change is refused, or the policy goes with CASCADE.

use super::apply::Change;
use super::{Ddl, FunctionChange, SchemaChange};
use crate::bind::Meaning;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{AccessStatement, AlterAction};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::Policy;
use orrery_types::names;
use std::sync::Arc;

impl Ddl {
    /// Whether policies that it breaks are dropped. `None`: it breaks none.
    pub(super) fn cascades(&self) -> Option<bool> {
        match self {
            Ddl::DropTable { cascade, .. }
            | Ddl::DropView { cascade, .. }
            | Ddl::DropSequence { cascade, .. }
            | Ddl::Schema(SchemaChange::Drop { cascade, .. })
            | Ddl::Function(FunctionChange::Drop { cascade, .. }) => Some(*cascade),
            Ddl::DropTypes { cascade, .. } => Some(cascade.is_some()),
            Ddl::AlterTable { alter, .. }
                if alter.actions.iter().all(|it| matches!(it, AlterAction::Access(_))) =>
            {
                None
            }
            Ddl::AlterTable { alter, .. } => Some(
                alter.actions.iter().all(|it| matches!(it, AlterAction::DropColumn { cascade: true, .. })),
            ),
            Ddl::Access { statement, .. } => match **statement {
                AccessStatement::DropOwned { cascade, .. } => Some(cascade),
                _ => None,
            },
            Ddl::AlterView(..)
            | Ddl::Schema(_)
            | Ddl::Function(_)
            | Ddl::AlterType(_)
            | Ddl::AlterSequence(..) => Some(false),
            Ddl::CreateTable(_)
            | Ddl::CreateView(_)
            | Ddl::CreateType(_)
            | Ddl::CreateSequence(_)
            | Ddl::CreateIndex(_)
            | Ddl::DropIndex(_)
            | Ddl::DropIndexCascade(_)
            | Ddl::Extension(_)
            | Ddl::AlterDomain { .. }
            | Ddl::Comment(..)
            | Ddl::Reindex { .. }
            | Ddl::Truncate { .. }
            | Ddl::Nothing(_) => None,
        }
    }
}

impl Change {
    /// See the module. Errors: 2BP01.
    pub(super) fn keep_policies(&mut self, cascade: bool) -> Result<()> {
        let access = self.catalog.access.clone();
        for (id, policy) in access.policies() {
            let Some(tables) = self.before.table_by_id(id).zip(self.catalog.table_by_id(id)) else {
                continue;
            };
            match self.followed(tables, policy) {
                Some(same) if same == *policy => {}
                None if !cascade => {
                    let message = format!(
                        "cannot change or drop what policy {} on table {} depends on",
                        policy.name, tables.0.name
                    );
                    return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                        .with_hint("Alter or drop the policy first, or use DROP ... CASCADE."));
                }
                new => self.catalog.access.update(id, |it| {
                    let now = |known: &Policy| {
                        if known.id == policy.id { new.clone() } else { Some(known.clone()) }
                    };
                    it.policies = it.policies.iter().filter_map(now).collect();
                }),
            }
        }
        Ok(())
    }

    /// The policy in words that mean now what its own meant before; `None`: there are none.
    fn followed(&self, (then, now): (&Arc<Table>, &Arc<Table>), policy: &Policy) -> Option<Policy> {
        let mut new = policy.clone();
        for text in new.using.iter_mut().chain(&mut new.check) {
            // One that is broken already (by the text of a function, say) lets nobody in, and stands in nobody's way.
            let Ok(meant) = Meaning::of(&self.before, then, policy.id, text) else { continue };
            let fits = |text: &String| {
                Meaning::of(&self.catalog, now, policy.id, text).is_ok_and(|it| it.is_same(&meant))
            };
            if !fits(text) {
                let of_columns = meant.with_renamed_columns(text, &self.before, &self.catalog);
                let of_objects = self.renamings().map(|(from, to)| orrery_parse::renamed(text, from, to));
                let found = [of_columns].into_iter().chain(of_objects).flatten().find(fits)?;
                *text = found;
            }
        }
        Some(new)
    }

    /// The old and new names of the objects that this change has renamed.
    fn renamings(&self) -> impl Iterator<Item = (&str, &str)> {
        let all =
            self.before.objects().filter_map(|then| Some((then.name, self.catalog.object(then.id)?.name)));
        all.filter(|it| it.0 != it.1).map(|(then, now)| (names::last(then), names::last(now)))
    }
}
