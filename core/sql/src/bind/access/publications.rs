//! CREATE, ALTER and DROP PUBLICATION.

use crate::bind::access::Edit;
use crate::bind::row_filter;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{
    Name, Objects, PublicationChange, PublicationMember, PublicationStatement, PublicationTable,
};
use orrery_types::catalog::Table;
use orrery_types::catalog::TableOperation;
use orrery_types::catalog::access::{DATABASE, ObjectKind, PUBLIC_SCHEMA, Privileges, RoleId};
use orrery_types::catalog::publications::{ListedTable, Operations, Publication};
use orrery_types::names;
use orrery_types::text::parse_bool;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Edit<'_> {
    /// Errors: 42501, 42704, 42710, 22023, 55000, and those of names and row filters.
    pub(super) fn publication(&mut self, statement: &PublicationStatement) -> Result<()> {
        let new = match statement {
            PublicationStatement::Create { name, has_all_tables, members, options } => {
                self.catalog.require(self.user, DATABASE, ObjectKind::Database, Privileges::CREATE)?;
                if *has_all_tables {
                    self.catalog.require_superuser("create FOR ALL TABLES publication")?;
                }
                let (id, name, owner) = (self.new_id(), self.free_publication_name(name)?, self.user);
                let mut new = Publication {
                    id,
                    name,
                    operations: Operations::ALL,
                    has_all_tables: *has_all_tables,
                    ..Publication::default()
                };
                set_options(&mut new, options)?;
                self.add_members(&mut new, members)?;
                self.access.update(id, |it| it.owner = owner);
                new
            }
            PublicationStatement::Alter(name, change) => self.altered(self.own_publication(name)?, change)?,
            PublicationStatement::Drop { names, if_exists } => {
                for name in names {
                    match self.own_publication(name) {
                        Ok(found) => self.dropped.push(found.id),
                        Err(error) => self.skip_if(*if_exists, error)?,
                    }
                }
                return Ok(());
            }
        };
        self.check_limits(&new)?;
        self.publication = Some(new);
        Ok(())
    }

    /// For a user who is no superuser. Errors: 42501.
    pub(super) fn check_publication_owner(&self, publication: &Publication, to: RoleId) -> Result<()> {
        if publication.is_open_ended() && !self.access.is_superuser(to) {
            return Err(Error::denied(format!(
                "permission denied to change owner of publication \"{}\"",
                publication.name
            ))
            .with_hint("Only a superuser can own a publication of all tables or of a schema."));
        }
        self.catalog.require(to, DATABASE, ObjectKind::Database, Privileges::CREATE)
    }

    fn own_publication(&self, name: &Name) -> Result<Publication> {
        let found = self.catalog.publication(&name.text)?;
        self.catalog.require_owner(found.id).map(|()| (**found).clone())
    }

    fn free_publication_name(&self, name: &Name) -> Result<String> {
        match self.catalog.publication(&name.text) {
            Ok(_) => Err(duplicate(format!("publication \"{}\" already exists", name.text))),
            Err(_) => Ok(name.text.clone()),
        }
    }

    fn altered(&self, mut new: Publication, change: &PublicationChange) -> Result<Publication> {
        match change {
            PublicationChange::Rename(to) => new.name = self.free_publication_name(to)?,
            PublicationChange::Options(options) => set_options(&mut new, options)?,
            _ if new.has_all_tables => {
                let message = format!("publication \"{}\" is defined as FOR ALL TABLES", new.name);
                return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
            }
            PublicationChange::Add(members) => self.add_members(&mut new, members)?,
            PublicationChange::Set(members) => {
                (new.tables, new.schemas) = Default::default();
                self.add_members(&mut new, members)?;
            }
            PublicationChange::Drop(members) => {
                members.iter().try_for_each(|it| self.drop_member(&mut new, it))?
            }
        }
        Ok(new)
    }

    fn add_members(&self, publication: &mut Publication, members: &[PublicationMember]) -> Result<()> {
        let old = publication.clone();
        let is_member = |id| {
            duplicate(format!(
                "{} is already member of publication \"{}\"",
                self.catalog.described(id),
                old.name
            ))
        };
        for member in members {
            match member {
                PublicationMember::Schema(name) => {
                    self.catalog.require_superuser("publish the tables of a schema")?;
                    let id = self.member_schema(name.as_ref())?;
                    if old.schemas.contains(&id) {
                        return Err(is_member(id));
                    }
                    publication.schemas.insert(id);
                }
                PublicationMember::Table(named) => {
                    for table in self.member_tables(named)? {
                        let (id, listed) = (table.id.0, self.listed(&table, named)?);
                        // A statement may repeat a bare name.
                        let conflicts =
                            |earlier: &ListedTable| *earlier != listed || listed != ListedTable::default();
                        if old.tables.contains_key(&id) || publication.tables.get(&id).is_some_and(conflicts)
                        {
                            return Err(is_member(id));
                        }
                        publication.tables.insert(id, listed);
                    }
                }
            }
        }
        Ok(())
    }

    fn drop_member(&self, publication: &mut Publication, member: &PublicationMember) -> Result<()> {
        let ids = match member {
            PublicationMember::Schema(name) => vec![self.member_schema(name.as_ref())?],
            PublicationMember::Table(named) if named.columns.is_some() || named.filter.is_some() => {
                return Err(Error::new(
                    SqlState::SYNTAX_ERROR,
                    "cannot use a column list or a WHERE clause when removing a table from a publication",
                ));
            }
            PublicationMember::Table(named) => self.member_tables(named)?.iter().map(|it| it.id.0).collect(),
        };
        for id in ids {
            if publication.tables.remove(&id).is_none() && !publication.schemas.remove(&id) {
                return Err(Error::new(
                    SqlState::UNDEFINED_OBJECT,
                    format!("{} is not part of the publication", self.catalog.described(id)),
                ));
            }
        }
        Ok(())
    }

    fn member_schema(&self, name: Option<&Name>) -> Result<u32> {
        let Some(name) = name else {
            let path =
                self.catalog.searched(self.user, self.catalog.path.as_ref()).unwrap_or_else(|| vec![None]);
            let none =
                || Error::new(SqlState::UNDEFINED_SCHEMA, "no schema has been selected for CURRENT_SCHEMA");
            return path.first().map(|it| it.unwrap_or(PUBLIC_SCHEMA)).ok_or_else(none);
        };
        self.schema(name).map_err(|error| match error.code() {
            SqlState::UNDEFINED_SCHEMA => error,
            _ => invalid(format!("cannot add schema \"{}\" to publication", name.text)),
        })
    }

    /// The table, and those that inherit from it. Partitions follow their root without being listed.
    fn member_tables(&self, named: &PublicationTable) -> Result<Vec<Arc<Table>>> {
        let catalog = self.catalog;
        let object = self.objects(&Objects::Named(ObjectKind::Table, vec![named.name.clone()]))?[0];
        let table = catalog.table_by_id(object.id).ok_or_else(|| unpublishable(object.name))?;
        let children =
            if named.only || table.is_partitioned() { Vec::new() } else { catalog.descendants(table) };
        Ok([table.clone()].into_iter().chain(children).collect())
    }

    fn listed(&self, table: &Arc<Table>, named: &PublicationTable) -> Result<ListedTable> {
        let catalog = self.catalog;
        catalog.require_owner(table.id.0)?;
        if !catalog.supports(table, TableOperation::Publish) {
            return Err(unpublishable(&table.name));
        }
        Ok(ListedTable {
            columns: named.columns.as_ref().map(|it| column_list(table, it)).transpose()?,
            filter: named
                .filter
                .as_ref()
                .map(|it| row_filter::resolve(self.context(), table, it))
                .transpose()?,
        })
    }

    /// Errors: 22023 for a column list or a row filter that would not apply.
    fn check_limits(&self, publication: &Publication) -> Result<()> {
        for (id, listed) in publication.tables.iter().filter(|it| *it.1 != ListedTable::default()) {
            let detail = if self.catalog.table_by_id(*id).is_some_and(|it| !publication.can_show(it)) {
                "A partitioned table needs publish_via_partition_root for that."
            } else if listed.columns.is_some() && !publication.schemas.is_empty() {
                "A publication with TABLES IN SCHEMA cannot have column lists."
            } else {
                continue;
            };
            let what = if listed.columns.is_some() { "column list" } else { "WHERE clause" };
            return Err(invalid(format!(
                "cannot use {what} for {} in publication \"{}\"",
                self.catalog.described(*id),
                publication.name
            ))
            .with_detail(detail));
        }
        Ok(())
    }
}

fn column_list(table: &Table, columns: &[Name]) -> Result<BTreeSet<usize>> {
    let mut ordinals = BTreeSet::new();
    for Name { text: name, .. } in columns {
        let missing = || {
            Error::new(
                SqlState::UNDEFINED_COLUMN,
                format!("column \"{name}\" of relation \"{}\" does not exist", names::last(&table.name)),
            )
        };
        let ordinal = table.column(name).ok_or_else(missing)?;
        if table.columns[ordinal].generated.is_some() {
            return Err(Error::new(
                SqlState::INVALID_COLUMN_REFERENCE,
                format!("cannot use generated column \"{name}\" in publication column list"),
            ));
        }
        if !ordinals.insert(ordinal) {
            return Err(duplicate(format!("duplicate column \"{name}\" in publication column list")));
        }
    }
    Ok(ordinals)
}

fn set_options(publication: &mut Publication, options: &[(Name, String)]) -> Result<()> {
    let mut seen = BTreeSet::new();
    for (Name { text: name, at }, value) in options {
        let error = |message: String| Error::new(SqlState::SYNTAX_ERROR, message).at(*at);
        match name.as_str() {
            _ if !seen.insert(name) => return Err(error("conflicting or redundant options".to_owned())),
            "publish_via_partition_root" => {
                publication.via_root =
                    parse_bool(value).ok_or_else(|| error(format!("{name} requires a Boolean value")))?
            }
            "publish" => {
                let mut operations = Operations::default();
                for word in value.split_terminator(',') {
                    match word.trim_ascii().to_ascii_lowercase().as_str() {
                        "insert" => operations.insert = true,
                        "update" => operations.update = true,
                        "delete" => operations.delete = true,
                        "truncate" => operations.truncate = true,
                        other => {
                            return Err(error(format!(
                                "unrecognized value for publication option \"publish\": \"{other}\""
                            )));
                        }
                    }
                }
                publication.operations = operations;
            }
            _ => return Err(error(format!("unrecognized publication parameter: \"{name}\""))),
        }
    }
    Ok(())
}

fn unpublishable(stored: &str) -> Error {
    invalid(format!("cannot add relation \"{}\" to publication", names::last(stored)))
        .with_detail("Views, sequences, chunks, and temporary and unlogged tables cannot be published.")
}

fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn duplicate(message: String) -> Error {
    Error::new(SqlState::DUPLICATE_OBJECT, message)
}
