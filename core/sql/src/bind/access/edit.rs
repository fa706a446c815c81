//! A statement about access as a function from one [`Access`] to the next. It runs twice: when it is bound, for its errors and notices,
//! and under the catalog's lock, where the newest rights decide.

use crate::bind::binder::BindContext;
use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::schemas::{is_schema, no_schema, schema_to_change};
use crate::bind::queries::scope::no_table;
use crate::ddl::Ddl;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::Randomness;
use orrery_parse::ast::{AccessStatement, Name, Objects, RoleName};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{Access, Object, ObjectKind, PUBLIC_SCHEMA, Privileges, RoleId, no_role};
use orrery_types::text::FormatSettings;
use std::sync::Arc;

/// See the module.
pub(crate) struct Edit<'c> {
    /// As it was before the statement.
    pub(super) catalog: &'c Catalog,
    pub(super) user: RoleId,
    pub(super) format: FormatSettings,
    /// Where salts come from; `None` while the statement is only bound.
    pub(crate) random: Option<&'c Randomness>,
    pub(crate) access: Access,
    /// It has given the catalog's next free id to a role or a policy.
    pub(crate) takes_id: bool,
    /// The objects that DROP OWNED or DROP PUBLICATION drops.
    pub(crate) dropped: Vec<u32>,
    /// The relations whose triggers or rules change.
    pub(crate) redefined: Vec<u32>,
    /// The publication that it creates or alters.
    pub(crate) publication: Option<orrery_types::catalog::publications::Publication>,
    /// The role of ALTER ROLE … MERGE.
    pub(crate) merged: Option<RoleId>,
    pub(super) notices: Vec<String>,
}

impl DdlBinder<'_, '_> {
    pub(crate) fn access_statement(&self, statement: &Arc<AccessStatement>) -> Result<Ddl> {
        use AccessStatement::{DefaultPrivileges, Membership, Owner, ReassignOwned, Unsupported};
        let mut edit = Edit::new(self.catalog, self.binder.reading.format);
        let is_of_dumps = matches!(
            **statement,
            AccessStatement::Privileges(..)
                | DefaultPrivileges(_)
                | Membership(..)
                | Owner { .. }
                | ReassignOwned(..)
                | Unsupported(_)
        );
        let may_pass = is_of_dumps && edit.is_lenient();
        match edit.apply(statement) {
            Err(error) if may_pass => return Ok(Ddl::Nothing(passed(&error))),
            outcome => outcome?,
        }
        edit.warn_of_local_roles(statement);
        let tables = edit
            .dropped
            .iter()
            .chain(&edit.redefined)
            .filter_map(|id| self.catalog.table_by_id(*id))
            .cloned()
            .collect();
        Ok(Ddl::Access { statement: statement.clone(), tables, notices: edit.notices })
    }
}

/// The notice in place of an error: see [`Edit::is_lenient`].
pub(super) fn passed(error: &Error) -> String {
    format!("{}, skipping: this database has no roles of its own", error.message())
}

impl<'c> Edit<'c> {
    pub(crate) fn new(catalog: &'c Catalog, format: FormatSettings) -> Self {
        Edit {
            catalog,
            user: catalog.viewer.current,
            format,
            random: None,
            access: catalog.access.clone(),
            takes_id: false,
            dropped: Vec::new(),
            redefined: Vec::new(),
            publication: None,
            merged: None,
            notices: Vec::new(),
        }
    }

    /// Errors: 42501, those of names, and each statement's own.
    pub(crate) fn apply(&mut self, statement: &AccessStatement) -> Result<()> {
        match statement {
            AccessStatement::CreateRole(name, options) => self.create_role(name, options),
            AccessStatement::AlterRole(role, options) => self.alter_role(role, options),
            AccessStatement::RenameRole(name, to) => self.rename_role(name, to),
            AccessStatement::MergeRole(name) => self.merge_role(name),
            AccessStatement::AlterDatabase(name, options) => self.alter_database(name, options),
            AccessStatement::CopyRoles => Ok(()),
            AccessStatement::DropRoles { names, if_exists } => {
                names.iter().try_for_each(|name| self.drop_role(name, *if_exists))
            }
            AccessStatement::Set(setting) => self.store_setting(setting),
            AccessStatement::Membership(groups, granting) => self.memberships(groups, granting),
            AccessStatement::Privileges(names, objects, granting) => {
                self.privileges(names, objects, granting)
            }
            AccessStatement::DefaultPrivileges(change) => self.default_privileges(change),
            AccessStatement::Owner { tag: _, object, if_exists, to } => match self.objects(object) {
                Ok(objects) => objects.iter().try_for_each(|it| self.change_owner(it, self.role(to)?)),
                Err(error) => self.skip_if(*if_exists, error),
            },
            AccessStatement::ReassignOwned(roles, to) => self.reassign_owned(roles, to),
            AccessStatement::DropOwned { roles, cascade: _ } => self.drop_owned(roles),
            AccessStatement::Rule { name, table, change } => self.rule(name, table, change),
            AccessStatement::Trigger { name, table, change } => self.trigger(name, table, change),
            AccessStatement::Policy { name, table, change } => self.policy(name, table, change),
            AccessStatement::Publication(statement) => self.publication(statement),
            AccessStatement::Unsupported(what) => Err(Error::unsupported(what)),
        }
    }

    /// Whether what a dump says of owners and privileges passes with a notice where it cannot be done: in an embedded database without
    /// roles, nobody could be kept out by it.
    pub(super) fn is_lenient(&self) -> bool {
        self.catalog.viewer.login.is_none() && !self.catalog.access.roles.keys().any(|it| it.is_created())
    }

    /// IF EXISTS makes a notice of the error that something is not there.
    pub(super) fn skip_if(&mut self, if_exists: bool, error: Error) -> Result<()> {
        if !if_exists || !matches!(error.code(), SqlState::UNDEFINED_OBJECT | SqlState::UNDEFINED_TABLE) {
            return Err(error);
        }
        self.notices.push(format!("{}, skipping", error.message()));
        Ok(())
    }

    pub(super) fn new_id(&mut self) -> u32 {
        self.takes_id = true;
        self.catalog.next_tree
    }

    /// Errors: 42704.
    pub(crate) fn role(&self, name: &RoleName) -> Result<RoleId> {
        match name {
            RoleName::Named(name) => {
                self.access.role_named(&name.text).map(|it| it.id).ok_or_else(|| no_role(&name.text))
            }
            RoleName::CurrentUser => Ok(self.user),
            RoleName::SessionUser => Ok(self.catalog.viewer.session),
            RoleName::Public => Err(no_role("public")),
        }
    }

    pub(super) fn roles(&self, names: &[RoleName]) -> Result<Vec<RoleId>> {
        names.iter().map(|it| self.role(it)).collect()
    }

    /// The same where PUBLIC may be among them.
    pub(super) fn grantees(&self, names: &[RoleName]) -> Result<Vec<RoleId>> {
        names
            .iter()
            .map(|it| if matches!(it, RoleName::Public) { Ok(RoleId::PUBLIC) } else { self.role(it) })
            .collect()
    }

    /// Errors: 3F000; 0A000 for a schema of the system.
    pub(super) fn schema(&self, name: &Name) -> Result<u32> {
        match name.text.as_str() {
            "public" => Ok(PUBLIC_SCHEMA),
            own if is_schema(self.catalog, own) => schema_to_change(self.catalog, name),
            own => Err(no_schema(own, 0)),
        }
    }

    pub(super) fn context(&self) -> BindContext<'c> {
        let mut context = BindContext::new(self.catalog, &[], 0);
        context.reading.format = self.format;
        context
    }

    /// Errors: those of names; 42501 without USAGE on a schema.
    pub(super) fn objects(&self, named: &Objects) -> Result<Vec<Object<'c>>> {
        let catalog = self.catalog;
        let ids: Vec<u32> = match named {
            Objects::Named(kind, names) => {
                names.iter().map(|it| self.object_id(*kind, it)).collect::<Result<_>>()?
            }
            Objects::Publication(name) => vec![catalog.publication(&name.text)?.id],
            Objects::Text(kind, name) => vec![self.context().binder().names().text_object(*kind, name)?.id],
            Objects::Functions(names) => names
                .iter()
                .map(|name| Ok(self.context().binder().names().function_to_alter(name)?.id))
                .collect::<Result<_>>()?,
            Objects::InSchemas { kind, procedure, schemas } => {
                let schemas =
                    schemas.iter().map(|it| self.schema(it).map(Some)).collect::<Result<Vec<_>>>()?;
                let fits = |id: &u32| {
                    catalog.functions.get(id).is_none_or(|it| {
                        !it.is_operator() && procedure.is_none_or(|wanted| it.is_procedure == wanted)
                    })
                };
                let all = catalog.objects().filter(|it| it.kind == *kind && schemas.contains(&it.schema()));
                all.map(|it| it.id).filter(fits).collect()
            }
        };
        let usable = |id| {
            let object =
                catalog.object(id).ok_or_else(|| Error::unsupported("a change of what is built in"))?;
            if let Some(schema) = object.schema() {
                catalog.require(self.user, schema, ObjectKind::Schema, Privileges::USAGE)?;
            }
            Ok(object)
        };
        ids.into_iter().map(usable).collect()
    }

    fn object_id(&self, kind: ObjectKind, name: &Name) -> Result<u32> {
        let (catalog, stored) = (self.catalog, self.context().binder().names().stored(&name.text));
        let sequence = catalog.sequence(&stored).map(|it| it.id);
        let found = match kind {
            ObjectKind::Database => return catalog.database_id(&name.text),
            ObjectKind::Schema => return self.schema(name),
            ObjectKind::Table => catalog
                .table(&stored)
                .map(|it| it.id.0)
                .or(catalog.view(&stored).map(|it| it.id))
                .or(sequence),
            ObjectKind::Sequence => sequence,
            ObjectKind::Type => catalog.user_type(&stored).map(|it| it.id),
            ObjectKind::Function => None,
        };
        found.ok_or_else(|| match kind {
            _ if catalog.is_taken(&stored) => {
                Error::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a {}", name.text, kind.word()))
            }
            ObjectKind::Type => {
                Error::new(SqlState::UNDEFINED_OBJECT, format!("type \"{}\" does not exist", name.text))
            }
            _ => no_table(name),
        })
    }
}
