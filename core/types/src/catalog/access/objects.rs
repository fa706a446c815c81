//! What has an owner and privileges, whatever its kind.

use super::{Privileges, RoleId, SUPERUSER_SETTINGS};
use crate::catalog::{Catalog, SearchPath, is_temporary};
use crate::names;
use orrery_base::{Error, Result, SqlState};

/// The id of the schema `public`.
pub const PUBLIC_SCHEMA: u32 = 0;
/// The id of the database itself.
pub const DATABASE: u32 = 1;

/// Kinds of objects, as far as their privileges differ: a view counts as a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    Sequence,
    Function,
    Type,
    Schema,
    Database,
}

impl ObjectKind {
    /// The places are their numbers in stored bytes.
    pub const ALL: [Self; 6] =
        [Self::Table, Self::Sequence, Self::Function, Self::Type, Self::Schema, Self::Database];

    /// ALL PRIVILEGES, as of PostgreSQL 15.
    pub fn all(self) -> Privileges {
        match self {
            Self::Table => {
                Privileges::OF_COLUMNS | Privileges::DELETE | Privileges::TRUNCATE | Privileges::TRIGGER
            }
            Self::Sequence => Privileges::SELECT | Privileges::UPDATE | Privileges::USAGE,
            Self::Function => Privileges::EXECUTE,
            Self::Type => Privileges::USAGE,
            Self::Schema => Privileges::USAGE | Privileges::CREATE,
            Self::Database => Privileges::CREATE | Privileges::TEMPORARY | Privileges::CONNECT,
        }
    }

    /// ALL PRIVILEGES, as of PostgreSQL 18.
    pub fn grantable(self) -> Privileges {
        if self == Self::Table { self.all() | Privileges::MAINTAIN } else { self.all() }
    }

    pub fn word(self) -> &'static str {
        ["table", "sequence", "function", "type", "schema", "database"][self as usize]
    }
}

/// Something that has an owner.
#[derive(Clone, Copy, Debug)]
pub struct Object<'c> {
    pub id: u32,
    pub kind: ObjectKind,
    /// What messages call its kind.
    pub word: &'static str,
    /// As it is stored.
    pub name: &'c str,
}

impl Object<'_> {
    /// The id of the schema that it is in, unless it is temporary or is in none.
    pub fn schema(&self) -> Option<u32> {
        schema_id(self.name).filter(|_| !matches!(self.kind, ObjectKind::Schema | ObjectKind::Database))
    }
}

/// The id of the schema of a stored name; `None` for a temporary one.
pub fn schema_id(stored: &str) -> Option<u32> {
    (!is_temporary(stored)).then(|| names::schema_of(stored).unwrap_or(PUBLIC_SCHEMA))
}

impl Catalog {
    /// `current_database()`
    pub fn database_name(&self) -> &str {
        self.viewer.database.as_deref().unwrap_or(names::DATABASE_NAME)
    }

    /// All that has an owner; schemas before what is in them.
    pub fn objects(&self) -> impl Iterator<Item = Object<'_>> {
        let new = |id, kind: ObjectKind, name| Object { id, kind, word: kind.word(), name };
        let fixed = [
            new(DATABASE, ObjectKind::Database, self.database_name()),
            new(PUBLIC_SCHEMA, ObjectKind::Schema, "public"),
        ];
        let schemas = self.schemas.iter().map(move |(id, name)| new(*id, ObjectKind::Schema, name));
        let tables = self.tables.values().map(|it| self.table_object(it));
        let views = self
            .views
            .values()
            .map(move |it| Object { word: "view", ..new(it.id, ObjectKind::Table, &it.name) });
        let sequences = self
            .sequences
            .values()
            .filter_map(move |it| Some(new(it.id, ObjectKind::Sequence, it.name.as_ref()?)));
        let types = self.types.values().map(move |it| new(it.id, ObjectKind::Type, &it.name));
        let functions = self
            .functions
            .values()
            .filter(|function| function.cast().is_none())
            .map(move |it| Object { word: it.word(), ..new(it.id, ObjectKind::Function, &it.name) });
        let others = self.access.other_databases.iter();
        fixed
            .into_iter()
            .filter(|it| it.id != PUBLIC_SCHEMA || !self.lacks_public)
            .chain(others.map(move |(key, it)| new(*key, ObjectKind::Database, &it.name)))
            .chain(schemas)
            .chain(tables)
            .chain(views)
            .chain(sequences)
            .chain(types)
            .chain(
                self.text_objects.values().map(move |it| Object {
                    word: it.kind.words(),
                    ..new(it.id, ObjectKind::Type, &it.name)
                }),
            )
            .chain(functions)
            // Like a schema, a publication belongs to the database directly.
            .chain(
                self.publications.values().map(move |it| Object {
                    word: "publication",
                    ..new(it.id, ObjectKind::Schema, &it.name)
                }),
            )
    }

    /// Those on which privileges can be granted.
    pub fn grantable_objects(&self) -> impl Iterator<Item = Object<'_>> {
        self.objects().filter(|it| !self.publications.contains_key(&it.id))
    }

    pub fn object(&self, id: u32) -> Option<Object<'_>> {
        self.table_by_id(id).map(|it| self.table_object(it)).or_else(|| self.objects().find(|it| it.id == id))
    }

    fn table_object<'a>(&self, table: &'a crate::catalog::Table) -> Object<'a> {
        let word = if self.materialized.contains_key(&table.id.0) { "materialized view" } else { "table" };
        Object { id: table.id.0, kind: ObjectKind::Table, word, name: &table.name }
    }

    /// The ordinals and names of a table's or a view's columns.
    pub fn columns_of(&self, object: &Object<'_>) -> Vec<(usize, &str)> {
        match (object.kind, self.table(object.name), self.view(object.name)) {
            (ObjectKind::Table, Some(table), _) => {
                table.visible().map(|(at, it)| (at, it.name.as_str())).collect()
            }
            (ObjectKind::Table, _, Some(view)) => {
                view.columns.iter().map(|it| it.name.as_str()).enumerate().collect()
            }
            _ => Vec::new(),
        }
    }

    /// An object as messages name it: `table t`.
    pub fn described(&self, id: u32) -> String {
        self.object(id)
            .map_or_else(|| format!("object {id}"), |it| format!("{} {}", it.word, names::last(it.name)))
    }

    /// 42501, or 40001 if a new transaction would find another table.
    pub fn denied(&self, object: u32) -> Error {
        let denied = || Error::denied(format!("permission denied for {}", self.described(object)));
        self.check_not_outdated(object).err().unwrap_or_else(denied)
    }

    /// Errors: 40001 for one of [`super::Viewer::outdated_objects`].
    pub fn check_not_outdated(&self, object: u32) -> Result<()> {
        if self.viewer.outdated_objects.contains(&object) { Err(self.outdated(object)) } else { Ok(()) }
    }

    /// 40001, for an object that only a new transaction can use.
    pub fn outdated(&self, object: u32) -> Error {
        let what = self.object(object).map_or_else(|| "the schema".to_owned(), |_| self.described(object));
        let message = format!("could not serialize access due to a concurrent change of {what}");
        Error::new(SqlState::SERIALIZATION_FAILURE, message)
    }

    /// Errors: 42501 unless the role has one of the privileges.
    pub fn require(&self, role: RoleId, object: u32, kind: ObjectKind, wanted: Privileges) -> Result<()> {
        if self.access.allows(role, object, kind, wanted) { Ok(()) } else { Err(self.denied(object)) }
    }

    /// [`Catalog::require`] for the schema of a stored name.
    pub fn require_schema(&self, role: RoleId, stored: &str, wanted: Privileges) -> Result<()> {
        schema_id(stored).map_or(Ok(()), |schema| self.require(role, schema, ObjectKind::Schema, wanted))
    }

    /// Errors: 42501 unless the current user has the rights of the object's owner.
    pub fn require_owner(&self, object: u32) -> Result<()> {
        if let Some(cast) = self.functions.get(&object).and_then(|function| function.cast()) {
            return self.require_cast_owner(cast);
        }
        match self.access.owns(self.viewer.current, object) {
            true => Ok(()),
            false => Err(Error::denied(format!("must be owner of {}", self.described(object)))),
        }
    }

    /// Whether the current user may vacuum, analyze, reindex, refresh and lock a relation.
    pub fn may_maintain(&self, relation: u32) -> bool {
        self.access.allows(self.viewer.current, relation, ObjectKind::Table, Privileges::MAINTAIN)
    }

    /// Errors: 42501 unless [`Catalog::may_maintain`].
    pub fn require_maintainer(&self, relation: u32) -> Result<()> {
        if self.may_maintain(relation) { Ok(()) } else { self.require_owner(relation) }
    }

    /// Errors: 42501 unless the current user is a superuser.
    pub fn require_superuser(&self, action: &str) -> Result<()> {
        match self.access.is_superuser(self.viewer.current) {
            true => Ok(()),
            false => Err(Error::denied(format!("must be superuser to {action}"))),
        }
    }

    /// Errors: 42501 unless the current user may change the setting of this name, which is in lower case.
    pub fn require_setting(&self, name: &str) -> Result<()> {
        match !SUPERUSER_SETTINGS.contains(&name) || self.access.is_superuser(self.viewer.current) {
            true => Ok(()),
            false => Err(Error::denied(format!("permission denied to set parameter \"{name}\""))),
        }
    }

    /// Errors: 42501 unless the current user may become this role.
    pub fn require_member(&self, role: RoleId) -> Result<()> {
        match self.access.can_set_role(self.viewer.current, role) {
            true => Ok(()),
            false => Err(Error::denied(format!("must be member of role \"{}\"", self.access.name_of(role)))),
        }
    }

    /// The ids and names of this database and of its server's others.
    pub fn databases(&self) -> impl Iterator<Item = (u32, &str)> {
        let others = self.access.other_databases.iter().map(|(key, it)| (*key, it.name.as_str()));
        [(DATABASE, self.database_name())].into_iter().chain(others)
    }

    /// The id of one of them. Errors: 3D000.
    pub fn database_id(&self, name: &str) -> Result<u32> {
        let missing =
            || Error::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
        self.databases().find(|it| it.1 == name).map(|it| it.0).ok_or_else(missing)
    }

    /// What keeps a role from being dropped, a line each; with the kind of each object, if it is one.
    pub fn dependents_of(&self, role: RoleId) -> Vec<(Option<ObjectKind>, String)> {
        let mut lines = Vec::new();
        // Temporary objects outlast their session until another one sweeps them away.
        for object in self.objects().filter(|it| !is_temporary(it.name)) {
            let (security, shown) = (self.access.of(object.id), || self.described(object.id));
            let mut add = |line| lines.push((Some(object.kind), line));
            if security.owner == role {
                add(format!("owner of {}", shown()));
            } else if security.acl.iter().chain(security.columns.values()).any(|it| it.names(role)) {
                add(format!("privileges for {}", shown()));
            }
            let policies = security.policies.iter().filter(|it| it.roles.contains(&role));
            policies.for_each(|it| add(format!("target of policy {} on {}", it.name, shown())));
        }
        for other in self.access.roles.values() {
            for default in other.default_acls.iter().filter(|it| other.id == role || it.acl.names(role)) {
                let kind = default.kind.word();
                lines.push((None, format!("default privileges on new {kind}s of role {}", other.name)));
            }
        }
        lines
    }

    /// The schemas of a path that there are and that a role may use, `public` as `None`. `None`: the default path, and `public` alone.
    pub fn searched(&self, role: RoleId, path: Option<&SearchPath>) -> Option<Vec<Option<u32>>> {
        let schema = |name: &str| {
            let id = match name {
                "public" if !self.lacks_public => None,
                "$user" => Some(self.schema(self.access.name_of(role))?),
                name => Some(self.schema(name)?),
            };
            self.access
                .allows(role, id.unwrap_or(PUBLIC_SCHEMA), ObjectKind::Schema, Privileges::USAGE)
                .then_some(id)
        };
        match path {
            Some(path) => Some(path.iter().filter_map(|it| schema(it)).collect()),
            None if role == RoleId::BUILT_IN && !self.lacks_public => None,
            None => Some(["$user", "public"].into_iter().filter_map(schema).collect::<Vec<_>>())
                .filter(|it| *it != [None]),
        }
    }

    /// Ids of what the text of a view or a policy names.
    pub fn depends_of(&self, id: u32) -> &[u32] {
        match self.materialized.get(&id).or_else(|| self.views.values().find(|it| it.id == id)) {
            Some(view) => &view.depends,
            None => self.access.policies().find(|it| it.1.id == id).map_or(&[], |it| &it.1.depends),
        }
    }
}
