//! With whose rights names are bound, and the checks of what a statement reads, calls and writes.
//!
//! A relation is checked where it is named, a column where a name or `*` means it. A view's text is bound with its owner's privileges; a
//! function's with the current user's, who is its owner under SECURITY DEFINER.

use crate::bind::binder::Binder;
use crate::bind::queries::scope::ScopeColumn;
use crate::bind::stored::record::Meaning;
use crate::bind::writes::DmlBinder;
use orrery_base::Result;
use orrery_plan::logical::ColumnId;
use orrery_types::catalog::access::{ObjectKind, Privileges, RoleId};
use orrery_types::catalog::{Catalog, Function, SearchPath, Table, View};
use std::collections::BTreeMap;

/// As whom the text at hand is bound.
#[derive(Clone)]
pub(crate) struct Actor {
    /// `current_user`
    pub(crate) user: RoleId,
    /// Whose privileges and policies count for relations.
    pub(crate) reader: RoleId,
    pub(crate) path: Option<SearchPath>,
    /// `false`: the text is only looked at, and nothing of it runs.
    pub(crate) is_checked: bool,
}

/// Column privileges: what a statement must not read, and what it has read.
#[derive(Default)]
pub(crate) struct ColumnRights {
    /// Columns in scope that may not be read, and their relations.
    forbidden: BTreeMap<ColumnId, u32>,
    /// The columns that were read, in order.
    pub(crate) read: Vec<ColumnId>,
    /// In time travel: how many of the views and functions so far decide who sees which rows.
    pub(super) guard_count: usize,
}

/// The relations that a change goes through: the table first, then the views over it.
pub(crate) struct Target(Vec<Passed>);

struct Passed {
    relation: u32,
    role: RoleId,
    /// For each of its columns, which of the table's it is.
    ordinals: Vec<Option<usize>>,
}

impl Actor {
    /// The current user of the session that sees this catalog.
    pub(crate) fn of_session(catalog: &Catalog) -> Actor {
        let user = catalog.viewer.current;
        Actor { user, reader: user, path: catalog.path.clone(), is_checked: true }
    }
}

/// Checks one actor's privileges on catalog objects.
#[derive(Clone, Copy)]
pub(crate) struct AccessChecker<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) actor: &'a Actor,
    /// Whether naming an object needs USAGE on its schema.
    pub(crate) checks_usage: bool,
}

impl Target {
    /// Whose policies count for the table.
    pub(super) fn role(&self) -> RoleId {
        self.0[0].role
    }
}

impl AccessChecker<'_> {
    pub(crate) fn onlooker(&self) -> Actor {
        Actor { is_checked: false, ..self.actor.clone() }
    }

    pub(crate) fn owner_as_actor(&self, object: u32) -> Actor {
        let owner = self.catalog.access.of(object).owner;
        Actor { user: owner, reader: owner, ..self.actor.clone() }
    }

    pub(crate) fn actor_in_view(&self, view: &View) -> Actor {
        let (security, actor) = (self.catalog.access.of(view.id), self.actor);
        match view.materialized {
            Some(_) => self.owner_as_actor(view.id),
            None => Actor {
                reader: if security.is_invoker { actor.user } else { security.owner },
                ..actor.clone()
            },
        }
    }

    pub(crate) fn actor_in_function(&self, function: &Function) -> Actor {
        let (security, actor) = (self.catalog.access.of(function.id), self.actor);
        let is_definer = security.is_definer || crate::system::runs_as_superuser(function.id);
        let user = if is_definer { security.owner } else { actor.user };
        // Its callers have no say in what the names of a standard body mean, also where it could not be resolved.
        let is_fixed = function.is_standard
            && !function.body.is_resolved()
            && !self.catalog.access.is_superuser(self.catalog.viewer.current);
        let fixed =
            || [self.catalog.schema_name(&function.name), "public", "pg_temp"].map(str::to_owned).into();
        let path = security.path.clone().or_else(|| is_fixed.then(fixed)).or_else(|| actor.path.clone());
        Actor { user, reader: user, path, is_checked: actor.is_checked }
    }

    /// The catalog in which a function's statements are looked at when it is made: with this path, and all rights.
    pub(crate) fn catalog_for_validation(&self) -> Catalog {
        let (mut catalog, actor) = (self.catalog.clone(), self.actor);
        let own = |name: &str| {
            if name == "$user" { self.catalog.access.name_of(actor.user) } else { name }.to_owned()
        };
        catalog.path =
            Some(actor.path.as_ref().map_or_else(
                || ["$user", "public"].map(own).into(),
                |it| it.iter().map(|it| own(it)).collect(),
            ));
        catalog.viewer.current = RoleId::BUILT_IN;
        catalog
    }

    /// A text names something in a schema.  Errors: 42501.
    pub(crate) fn require_usage(&self, stored: &str) -> Result<()> {
        if !self.checks_usage {
            return Ok(());
        }
        self.catalog.require_schema(self.actor.user, stored, Privileges::USAGE)
    }

    /// Errors: 42501 unless the current user has one of the privileges.
    pub(crate) fn require(&self, object: u32, kind: ObjectKind, wanted: Privileges) -> Result<()> {
        if self.actor.is_checked {
            self.catalog.require(self.actor.user, object, kind, wanted)
        } else {
            Ok(())
        }
    }

    /// Whether all columns of a relation may be read.
    pub(crate) fn may_read(&self, relation: u32) -> bool {
        let actor = self.actor;
        !actor.is_checked
            || self.catalog.access.allows(actor.reader, relation, ObjectKind::Table, Privileges::SELECT)
    }

    /// Errors: 42501 unless `may_read`.
    pub(crate) fn require_read(&self, relation: u32) -> Result<()> {
        if self.may_read(relation) { Ok(()) } else { Err(self.catalog.denied(relation)) }
    }

    /// A relation in FROM, whose rows may be locked. Errors: 42501 without the privileges on any of its columns.
    pub(crate) fn open_relation(&self, relation: u32, is_locked: bool) -> Result<()> {
        let actor = self.actor;
        let has = |wanted| {
            !actor.is_checked || self.catalog.access.allows_column(actor.reader, relation, None, wanted)
        };
        if has(Privileges::SELECT) && (!is_locked || has(Privileges::UPDATE)) {
            Ok(())
        } else {
            Err(self.catalog.denied(relation))
        }
    }

    /// Errors: 42501 without the privilege on each of these columns of the table; if there are none, on any.
    pub(crate) fn require_change(
        &self,
        target: &Target,
        wanted: Privileges,
        columns: impl Iterator<Item = usize> + Clone,
    ) -> Result<()> {
        for Passed { relation, role, ordinals } in target.0.iter().rev() {
            let has = |column| self.catalog.access.allows_column(*role, *relation, column, wanted);
            let reaches =
                |ordinal| (0..ordinals.len()).any(|own| ordinals[own] == Some(ordinal) && has(Some(own)));
            let has_all = self.catalog.access.allows(*role, *relation, ObjectKind::Table, wanted);
            if !(has_all || has(None) && columns.clone().all(reaches)) {
                return Err(self.catalog.denied(*relation));
            }
        }
        Ok(())
    }

    /// A new foreign key refers to these columns. Errors: 42501.
    pub(crate) fn require_references(&self, table: &Table, columns: &[usize]) -> Result<()> {
        self.require_usage(&table.name)?;
        let has = |it: &usize| {
            self.catalog.access.allows_column(self.actor.user, table.id.0, Some(*it), Privileges::REFERENCES)
        };
        if columns.iter().all(has) { Ok(()) } else { Err(self.catalog.denied(table.id.0)) }
    }
}

impl Binder<'_> {
    /// A relation's columns come into scope, in the order of their ordinals.
    pub(crate) fn guard_columns(&mut self, relation: u32, ids: impl IntoIterator<Item = ColumnId>) {
        if self.access().may_read(relation) {
            return;
        }
        for (ordinal, id) in ids.into_iter().enumerate() {
            if !self.catalog.access.allows_column(
                self.actor.reader,
                relation,
                Some(ordinal),
                Privileges::SELECT,
            ) {
                self.shared.rights.forbidden.insert(id, relation);
            }
        }
    }

    /// `twins` are other names for the columns `ids`, and need the same privileges.
    pub(crate) fn guard_like(&mut self, ids: &[ColumnId], twins: &[ColumnId]) {
        let forbidden = &mut self.shared.rights.forbidden;
        for (id, twin) in ids.iter().zip(twins) {
            if let Some(&relation) = forbidden.get(id) {
                forbidden.insert(*twin, relation);
            }
        }
    }

    /// The statement reads a column. Errors: 42501.
    pub(crate) fn read_column(&mut self, id: ColumnId) -> Result<()> {
        if self.is_in_definition() {
            return Ok(());
        }
        self.shared.rights.read.push(id);
        self.shared.rights.forbidden.get(&id).map_or(Ok(()), |relation| Err(self.catalog.denied(*relation)))
    }

    /// The same, by its name.
    pub(crate) fn read_named(&mut self, column: &ScopeColumn, at: u32) -> Result<()> {
        self.record_meaning(at, || Meaning::Column(column.into()));
        self.read_column(column.id)
    }

    /// Whether the text at hand is a table's own CHECK, default or generated column.
    pub(crate) fn is_in_definition(&self) -> bool {
        self.reading.is_stored && self.outer.is_empty()
    }
}

impl DmlBinder<'_, '_> {
    /// A table whose rows change, with the ids of its columns.
    pub(crate) fn target(&mut self, table: u32, ids: &[ColumnId]) -> Target {
        let mut target = Target(Vec::new());
        self.pass_through(&mut target, table, ids, (0..ids.len()).map(Some).collect());
        target
    }

    /// The change goes through one more relation. What a view's own text reads, the statement does not.
    pub(crate) fn pass_through(
        &mut self,
        target: &mut Target,
        relation: u32,
        ids: &[ColumnId],
        ordinals: Vec<Option<usize>>,
    ) {
        self.binder.guard_columns(relation, ids.iter().copied());
        self.binder.shared.rights.read.clear();
        target.0.push(Passed { relation, role: self.binder.actor.reader, ordinals });
    }
}
