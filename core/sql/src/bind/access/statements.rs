//! Who may run which statement. The matches name every kind, so a new one does not compile until somebody has decided that.

use crate::bind::access::Actor;
use crate::bind::definitions::temporary::descendants;
use crate::bind::names::NameResolver;
use crate::bind::{Bound, Control, CopyFrom, CopyTo};
use crate::ddl::{Ddl, FunctionChange, SchemaChange, TextChange};
use orrery_base::kv::TableLock;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::Parsed;
use orrery_parse::ast::{AlterAction, Name, Reindexed, Statement};
use orrery_types::catalog::access::{DATABASE, ObjectKind, PUBLIC_SCHEMA, Privileges, RoleId};
use orrery_types::catalog::{Catalog, CommentedPart, Table, Use};
use std::sync::Arc;

/// What holds before any name is looked up. Errors: 42501 for a session that is nobody; 0A000 for names in other databases.
pub(crate) fn admit(catalog: &Catalog, parsed: &Parsed) -> Result<()> {
    if catalog.viewer.current == RoleId::NOBODY {
        return Err(Error::denied(
            "permission denied: the session's role is gone, or no longer granted to it",
        )
        .with_hint("Use RESET ROLE or RESET SESSION AUTHORIZATION, or connect again."));
    }
    match parsed.databases.iter().find(|it| it.text != catalog.database_name()) {
        Some(other) => {
            Err(Error::unsupported(format!("a reference into database \"{}\"", other.text)).at(other.at))
        }
        None => Ok(()),
    }
}

/// The statement, as far as the current user may run it. Errors: 42501.
pub(crate) fn authorize(catalog: &Catalog, statement: &Statement, mut bound: Bound) -> Result<Bound> {
    if catalog.access.is_superuser(catalog.viewer.current) {
        return Ok(bound);
    }
    let actor = Actor::of_session(catalog);
    let authorizer = Authorizer { catalog, names: NameResolver::new(catalog, &actor) };
    match &mut bound {
        // Name by name, while it was bound.
        Bound::Dml(_) => {}
        Bound::Ddl(Ddl::Reindex { indexes, .. }) if let Statement::Reindex { kind, name, .. } = statement => {
            authorizer.authorize_reindex(*kind, name)?;
            // An index's functions would run with this user's rights, so others' tables that have any are skipped.
            indexes.retain(|(table, _)| {
                catalog.access.owns(catalog.viewer.current, table.id.0)
                    || catalog.may_maintain(table.id.0) && !computes_by_users_functions(catalog, table)
            });
        }
        Bound::Ddl(ddl) => authorizer.authorize_ddl(ddl)?,
        Bound::Control(control) => authorizer.authorize_control(statement, control)?,
    }
    Ok(bound)
}

/// Decides whether the session's user may run a bound DDL or utility statement.
pub(super) struct Authorizer<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) names: NameResolver<'a>,
}

impl Authorizer<'_> {
    fn authorize_control(&self, statement: &Statement, control: &mut Control) -> Result<()> {
        let (catalog, user) = (self.catalog, self.catalog.viewer.current);
        match control {
            Control::Copy(CopyFrom { file, .. }) | Control::CopyTo(CopyTo { file, .. }) => {
                file.iter().try_for_each(|_| catalog.require_superuser("COPY to or from a file"))
            }
            // As in PostgreSQL, the tables of others are skipped.
            Control::Analyze(tables) | Control::Vacuum { tables, .. } => {
                tables
                    .retain(|table| catalog.may_maintain(table.id.0) || catalog.access.owns(user, DATABASE));
                Ok(())
            }
            Control::Audit(command, _) => catalog.require_superuser(&format!("execute {}", command.tag())),
            Control::TableAs(create) => self.authorize_ddl(&create.table),
            Control::LockTable { tables, mode, .. } => {
                let Statement::LockTable(lock) = statement else {
                    return Err(Error::internal("locks without LOCK TABLE"));
                };
                let mut allowed = Vec::new();
                for (name, _) in &lock.names {
                    let stored = self.names.stored(&name.text);
                    self.names.access.require_usage(&stored)?;
                    self.authorize_lock(&stored, user, *mode, &mut allowed)?;
                }
                tables.retain(|it| allowed.contains(&it.id.0));
                Ok(())
            }
            Control::Reindex => match statement {
                Statement::Reindex { kind, name, .. } => self.authorize_reindex(*kind, name),
                _ => Err(Error::internal("REINDEX of nothing")),
            },
            // These are bound without a catalog when they run, so the engine asks again.
            Control::Checkpoint
            | Control::AlterSystem { .. }
            | Control::AlterShards(_)
            | Control::Tuning(_) => catalog.require_superuser("run this statement"),
            // Only the engine knows whose key it is.
            Control::ApiKey(_) => Ok(()),
            // The statements in them are bound by themselves.
            Control::Declare(_)
            | Control::Prepare { .. }
            | Control::Execute { .. }
            | Control::Explain { .. } => Ok(()),
            // The session's own affairs.
            Control::Begin(_)
            | Control::Commit { .. }
            | Control::PrepareTransaction(_)
            | Control::FinishPrepared { .. }
            | Control::Rollback { .. }
            | Control::Fetch(_)
            | Control::Close(_)
            | Control::Savepoint(_)
            | Control::Release(_)
            | Control::RollbackTo(_)
            | Control::SetTransaction { .. }
            | Control::Set { .. }
            | Control::SetConfig(_)
            | Control::SetConstraints { .. }
            | Control::Reset(_)
            | Control::Show(_)
            | Control::Deallocate(_)
            | Control::Channel(_)
            | Control::Discard(_) => Ok(()),
        }
    }

    /// CREATE on a schema was checked where the new name was made; who owns what OR REPLACE replaces is, under the catalog's lock.
    fn authorize_ddl(&self, ddl: &Ddl) -> Result<()> {
        let (catalog, user) = (self.catalog, self.catalog.viewer.current);
        let own = |id: u32| self.require_own(id);
        let may_drop = |id: u32| match catalog.object(id).and_then(|it| it.schema()) {
            Some(schema) if catalog.access.owns(user, schema) => Ok(()),
            _ => own(id),
        };
        let may_name = |stored: &str| catalog.require_schema(user, stored, Privileges::CREATE);
        let may_alter = |id: u32, name: &str| match catalog.object(id) {
            Some(before) if before.name == name => own(id),
            _ => own(id).and_then(|()| may_name(name)),
        };
        let may_make_schema = || catalog.require(user, DATABASE, ObjectKind::Database, Privileges::CREATE);
        self.authorize_types(ddl)?;
        match ddl {
            Ddl::CreateTable(new) => new.inheritance.parents.iter().copied().try_for_each(own),
            Ddl::CreateSequence(new) => self.authorize_link(user, new.owner),
            Ddl::CreateIndex(all) => {
                all.iter().take(1).try_for_each(|it| own(it.0.id.0).and(may_name(&it.0.name)))
            }
            Ddl::Schema(SchemaChange::Create(_, owner)) => {
                may_make_schema().and(catalog.require_member(*owner))
            }
            Ddl::Schema(SchemaChange::Rename(id, _)) => own(*id).and(may_make_schema()),
            Ddl::AlterTable { table, alter, parts, .. } => {
                [table].into_iter().chain(parts).try_for_each(|it| own(it.id.0))?;
                let renames = alter.actions.iter().any(|it| matches!(it, AlterAction::RenameTo(_)));
                if renames { may_name(&table.name) } else { Ok(()) }
            }
            Ddl::AlterView(view, _) => may_alter(view.id, &view.name),
            Ddl::Function(FunctionChange::Alter(function, _)) => may_alter(function.id, &function.name),
            Ddl::RewriteType(change) => own(change.ty.id),
            Ddl::AlterType(ty) | Ddl::AlterDomain { domain: ty, .. } => may_alter(ty.id, &ty.name),
            Ddl::AlterSequence(change, _) => {
                own(change.id).and(change.rename.as_deref().map_or(Ok(()), may_name))?;
                self.authorize_link(catalog.access.of(change.id).owner, change.owner.flatten())
            }
            Ddl::Comment(on, _) if matches!(on.part, CommentedPart::Function(_)) => {
                catalog.require_superuser("comment on a built-in function")
            }
            Ddl::Comment(on, _) => own(on.object),
            Ddl::Extension(_) => may_make_schema(),
            Ddl::SetLocale(_) => catalog.require_owner(DATABASE),
            Ddl::Text(TextChange::Alter(object)) => own(object.id),
            Ddl::Text(TextChange::Drop { ids, .. }) => ids.iter().copied().try_for_each(may_drop),
            Ddl::DropTable { tables, .. } => topmost(tables).try_for_each(may_drop),
            Ddl::DropView { views, .. } => views.iter().try_for_each(|it| may_drop(it.id)),
            Ddl::DropTypes { types, .. } => types.iter().try_for_each(|it| may_drop(it.id)),
            Ddl::Function(FunctionChange::Drop { functions, .. }) => {
                functions.iter().try_for_each(|it| may_drop(it.id))
            }
            Ddl::DropSequence { ids, .. } | Ddl::Schema(SchemaChange::Drop { ids, .. }) => {
                ids.iter().copied().try_for_each(may_drop)
            }
            Ddl::DropIndex(indexes) | Ddl::DropIndexCascade(indexes) | Ddl::Reindex { indexes, .. } => {
                indexes.iter().try_for_each(|it| may_drop(it.0.id.0))
            }
            Ddl::Truncate { tables, refreshes: Some(_), .. } => {
                topmost(tables).try_for_each(|id| catalog.require_maintainer(id))
            }
            Ddl::Truncate { tables, restart_identity, refreshes: None } => {
                topmost(tables)
                    .try_for_each(|id| catalog.require(user, id, ObjectKind::Table, Privileges::TRUNCATE))?;
                let restarts =
                    |(table, _): (u32, usize)| *restart_identity && tables.iter().any(|it| it.id.0 == table);
                catalog
                    .sequences
                    .values()
                    .filter(|it| it.owner.is_some_and(restarts))
                    .try_for_each(|it| own(it.id))
            }
            Ddl::CreateView(_)
            | Ddl::CreateType(_)
            | Ddl::CreateRange { .. }
            | Ddl::Text(TextChange::Create(_))
            | Ddl::Function(FunctionChange::Create { .. })
            | Ddl::Access { .. }
            | Ddl::Nothing(_) => Ok(()),
        }
    }

    fn require_own(&self, id: u32) -> Result<()> {
        if let Some(object) = self.catalog.object(id).filter(|it| it.schema().is_some()) {
            self.names.access.require_usage(object.name)?;
        }
        self.catalog.require_owner(id)
    }

    /// OWNED BY, of a sequence with this owner. Errors: 55000.
    fn authorize_link(&self, owner: RoleId, column: Option<(u32, usize)>) -> Result<()> {
        if column.is_none_or(|it| self.catalog.access.of(it.0).owner == owner) {
            return Ok(());
        }
        Err(Error::new(
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "sequence must have same owner as table it is linked to",
        ))
    }

    /// Adds the tables that a role locks by naming a relation. Views of themselves were refused before.
    fn authorize_lock(
        &self,
        stored: &str,
        role: RoleId,
        mode: TableLock,
        allowed: &mut Vec<u32>,
    ) -> Result<()> {
        let writes = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
        let wanted = match mode {
            TableLock::AccessShare => Privileges::SELECT,
            TableLock::RowExclusive => writes | Privileges::INSERT,
            _ => writes,
        } | Privileges::MAINTAIN;
        if let Some(table) = self.catalog.table(stored) {
            self.catalog.require(role, table.id.0, ObjectKind::Table, wanted)?;
            allowed.extend(descendants(self.catalog, table).iter().chain([table]).map(|it| it.id.0));
        } else if let Some(view) = self.catalog.view(stored) {
            self.catalog.require(role, view.id, ObjectKind::Table, wanted)?;
            for name in view.depends.iter().filter_map(|id| self.catalog.relation_name(*id)) {
                self.authorize_lock(name, self.names.access.actor_in_view(view).reader, mode, allowed)?;
            }
        }
        Ok(())
    }

    fn authorize_reindex(&self, kind: Reindexed, name: &Name) -> Result<()> {
        let stored = self.names.stored(&name.text);
        let has_it = |it: &&Arc<Table>| {
            it.index_names().chain(&it.primary_key_name).chain([&it.name]).any(|it| *it == stored)
        };
        let whole = match kind {
            Reindexed::Table | Reindexed::Index
                if let Some(table) = self.catalog.tables.values().find(has_it) =>
            {
                self.names.access.require_usage(&table.name)?;
                return self.catalog.require_maintainer(table.id.0);
            }
            Reindexed::Schema => self.catalog.schema(&name.text).unwrap_or(PUBLIC_SCHEMA),
            Reindexed::Database | Reindexed::Table | Reindexed::Index => DATABASE,
        };
        if self.catalog.access.inherits(self.catalog.viewer.current, RoleId::MAINTAIN) {
            return Ok(());
        }
        self.require_own(whole)
    }
}

/// Whether a generated column, or an expression of an index, may call a user's function.
fn computes_by_users_functions(catalog: &Catalog, table: &Table) -> bool {
    // The check of a domain may call one too.
    let is_callable = |id: u32| catalog.functions.contains_key(&id) || !catalog.domains(id).is_empty();
    let may_call = |used: Use| matches!(used, Use::Object(id) if is_callable(id));
    let mut computed = table.columns.iter().filter_map(|column| column.generated.as_ref());
    // The expressions of an index that was never built are not resolved either.
    !table.placeholder_indexes.is_empty()
        || computed.any(|expression| !expression.is_resolved() || expression.uses().any(may_call))
}

/// The ids of those that inherit from none of the others: rights on a table reach its children.
fn topmost(tables: &[Arc<Table>]) -> impl Iterator<Item = u32> {
    tables
        .iter()
        .filter(|it| !tables.iter().any(|other| it.inheritance.parents.contains(&other.id.0)))
        .map(|it| it.id.0)
}
