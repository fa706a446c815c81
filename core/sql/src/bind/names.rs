//! Resolves the names of relations, types and functions in the catalog, and says under which name a new object is stored
//! ([`orrery_types::names`]).
//!
//! A stored definition names objects by id. In a text from a file of formats 0 to 3, a view's or a policy's names mean the objects
//! that it lists, and other names are in `public`.

use crate::bind::access::{AccessChecker, Actor};
use crate::bind::definitions::schemas::no_schema;
use crate::bind::definitions::temporary::descendants;
use crate::bind::definitions::user_types::{Meant, undefined};
use crate::bind::queries::scope::no_table;
use crate::bind::state::Reading;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::RoutineKind;
use orrery_parse::ast::{self, Callee, Name, NamedType, TypeName};
use orrery_types::catalog::access::{DATABASE, ObjectKind, Privileges};
use orrery_types::catalog::{Catalog, Function, PSEUDO_TYPES, Ref, Table, UserTypeKind, ValueType};
use orrery_types::vector::VectorKind;
use orrery_types::{SqlType, names};
use std::borrow::Cow;
use std::sync::Arc;

/// Resolves names for one place in a statement.
#[derive(Clone, Copy)]
pub(crate) struct NameResolver<'a> {
    pub(crate) catalog: &'a Catalog,
    /// Has the role and its search path.
    pub(crate) access: AccessChecker<'a>,
    /// The views and policies that are being expanded, outermost first.
    pub(crate) views: &'a [u32],
    pub(crate) reading: Reading,
}

impl<'a> NameResolver<'a> {
    /// For the top level of a statement.
    pub(crate) fn new(catalog: &'a Catalog, actor: &'a Actor) -> Self {
        let access = AccessChecker { catalog, actor, checks_usage: true };
        NameResolver { catalog, access, views: &[], reading: Reading::default() }
    }
}

impl NameResolver<'_> {
    /// The functions that a call may mean, but for those that the system has in Rust.
    pub(crate) fn functions_of_call(&self, call: &ast::FunctionCall) -> Vec<Arc<Function>> {
        match call.callee {
            Callee::Any => {
                let of_host = self
                    .catalog
                    .viewer
                    .host_functions
                    .0
                    .iter()
                    .filter(|it| it.name == call.name.text && !self.reading.is_stored);
                self.users_functions(&call.name.text).into_iter().chain(of_host.cloned()).collect()
            }
            Callee::BuiltIn | Callee::Syntax => self.written_functions(&call.name.text),
        }
    }

    /// The functions written in SQL that a name may mean, the system's first: where two take the same, that of the schema that
    /// comes first.
    pub(crate) fn users_functions(&self, name: &str) -> Vec<Arc<Function>> {
        if let Some(Ref::Object(id)) = Ref::of(name) {
            return self.catalog.functions.get(&id).cloned().into_iter().collect();
        }
        let mut written = self.written_functions(name);
        written.retain(|built_in| {
            !crate::system::yields_to_users(built_in.id)
                || self
                    .with_users(Vec::new(), name, false)
                    .iter()
                    .all(|own| own.inputs().len() != built_in.inputs().len())
        });
        self.with_users(written, name, false)
    }

    /// The operators of users that a symbol, with or without a schema, may mean.
    pub(crate) fn users_operators(&self, name: &str) -> Vec<Arc<Function>> {
        self.with_users(Vec::new(), name, true)
    }

    fn with_users(
        &self,
        mut found: Vec<Arc<Function>>,
        name: &str,
        are_operators: bool,
    ) -> Vec<Arc<Function>> {
        if self.catalog.functions.is_empty() {
            return found;
        }
        let in_schema = |schema: &Option<u32>| match schema {
            Some(id) => names::stored_in(*id, name),
            None => name.to_owned(),
        };
        let stored: Vec<String> = match names::split_written(name) {
            Some(("public", own)) => vec![own.to_owned()],
            Some(("pg_temp", own)) => {
                self.catalog.temporary.iter().map(|prefix| format!("{prefix}{own}")).collect()
            }
            Some((schema, own)) => {
                self.catalog.schema(schema).map(|id| names::stored_in(id, own)).into_iter().collect()
            }
            None => match self.views.last() {
                Some(view) => self.called_by_view(*view, name),
                None if self.reading.is_stored => vec![name.to_owned()],
                None => self.path().unwrap_or_else(|| vec![None]).iter().map(in_schema).collect(),
            },
        };
        // The text of a view from an old file means the overloads that the view lists.
        let listed =
            self.views.last().filter(|_| !name.contains('\0')).map(|view| self.catalog.depends_of(*view));
        let named = stored
            .iter()
            .flat_map(|stored| self.catalog.functions_named(stored))
            .filter(|it| it.is_operator() == are_operators);
        for function in named.filter(|it| listed.is_none_or(|ids| ids.contains(&it.id))) {
            let args: Vec<ValueType> = function.inputs().iter().map(|it| it.ty).collect();
            if !found.iter().any(|known| known.takes_the_same(&args)) {
                found.push(function.clone());
            }
        }
        found
    }

    /// The stored names that the functions have which a view calls by this name.
    fn called_by_view(&self, view: u32, name: &str) -> Vec<String> {
        let functions = self.catalog.depends_of(view).iter().filter_map(|id| self.catalog.functions.get(id));
        functions.map(|it| it.name.clone()).filter(|stored| names::last(stored) == name).collect()
    }

    /// A type of a signature. Errors: 42704.
    pub(crate) fn value_type(&self, ty: &ast::TypeName) -> Result<ValueType> {
        if let Some(named) = ty.named.as_deref()
            && let Some((pseudo, _)) = PSEUDO_TYPES.iter().find(|it| it.1 == named.name.text)
            && !named.is_array
        {
            return Ok(ValueType::Pseudo(*pseudo));
        }
        let Meant { ty, domain } = self.meant(ty)?;
        Ok(match domain {
            Some(domain) => ValueType::Domain(ty.base_of_value(), domain.id),
            None => ValueType::Plain(ty.base_of_value()),
        })
    }

    /// `table.column%TYPE`. Errors: 42704, 42703.
    fn type_of_column(&self, name: Name, column: &str) -> Result<Meant> {
        use orrery_pl::Resolver;
        let missing = Error::new(
            SqlState::UNDEFINED_COLUMN,
            format!("column \"{column}\" of relation \"{}\" does not exist", name.own().text),
        )
        .at(name.at);
        let SqlType::Record(id) = self.named_type(&NamedType::new(name, false))?.ty else {
            return Err(missing);
        };
        let (_, found) = super::RoutineResolver
            .fields(self.catalog, id)
            .into_iter()
            .flatten()
            .find(|it| it.0 == column)
            .ok_or(missing)?;
        Ok(Meant { ty: found.ty, domain: found.domain.and_then(|id| self.catalog.types.get(&id).cloned()) })
    }

    /// Whether a statement means a function of the system or of an extension. Those cannot be changed, and every role may call them.
    pub(crate) fn means_built_in_function(&mut self, function: &ast::FunctionName) -> bool {
        let argument_count =
            function.args.as_ref().map(|args| args.iter().filter(|arg| arg.mode.is_input()).count());
        matches!(function.kind, RoutineKind::Function | RoutineKind::Routine)
            && self
                .function_to_change(function)
                .is_err_and(|error| error.code() == SqlState::UNDEFINED_FUNCTION)
            && crate::system::is_built_in_function(self.catalog, &function.name.text, argument_count)
    }

    /// [`Self::function_to_change`] for ALTER and REVOKE. Errors: 0A000 for a built-in function.
    pub(crate) fn function_to_alter(&mut self, function: &ast::FunctionName) -> Result<Arc<Function>> {
        if self.means_built_in_function(function) {
            return Err(Error::unsupported("changing a built-in function").at(function.name.at));
        }
        self.function_to_change(function)
    }

    /// The function that ALTER or DROP names. Errors: 42883, 42725.
    pub(crate) fn function_to_change(&mut self, function: &ast::FunctionName) -> Result<Arc<Function>> {
        let ast::FunctionName { name, args, kind } = function;
        let mut all = match kind {
            RoutineKind::Operator => self.users_operators(&name.text),
            _ => self.users_functions(&name.text),
        };
        if all.iter().any(|it| !crate::system::is_written(it.id)) {
            all.retain(|it| !crate::system::is_written(it.id));
        }
        all.retain(|it| {
            *kind == RoutineKind::Routine || it.is_procedure == (*kind == RoutineKind::Procedure)
        });
        let kind = kind.word();
        let shown = names::shown(&name.text).into_owned();
        let undefined = |message: String| Error::new(SqlState::UNDEFINED_FUNCTION, message);
        let Some(args) = args else {
            return match all.as_slice() {
                [one] => Ok(one.clone()),
                [] => Err(undefined(format!("could not find a {kind} named \"{shown}\""))),
                _ => {
                    let message = format!("{kind} name \"{shown}\" is not unique");
                    Err(Error::new(SqlState::AMBIGUOUS_FUNCTION, message)
                        .with_hint("Specify the argument list to select the function unambiguously."))
                }
            };
        };
        let mut types = Vec::with_capacity(args.len());
        for arg in args.iter().filter(|it| it.mode.is_input()) {
            types.push(self.value_type(&arg.ty)?);
        }
        let lists_all =
            |it: &Function| it.is_procedure && it.parameters.iter().map(|it| it.ty).eq(types.iter().copied());
        let found = all
            .iter()
            .find(|it| it.takes_the_same(&types) || lists_all(it))
            .or_else(|| {
                all.iter().find(|old| self.catalog.predates_format_10 && old.was_declared_with(&types))
            })
            .cloned()
            .ok_or_else(|| {
                let types: Vec<String> = types.iter().map(|ty| self.catalog.shown_type(*ty)).collect();
                undefined(format!("{kind} {shown}({}) does not exist", types.join(", ")))
            })?;
        if function.kind == RoutineKind::Aggregate && found.aggregate().is_none() {
            let message = format!("function {} is not an aggregate", self.catalog.signature(&found));
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        Ok(found)
    }

    /// The tables that are named, and those that inherit from them unless ONLY says otherwise; each once. Errors: 42P01, 42809.
    pub(crate) fn with_descendants(&self, names: &[(Name, bool)]) -> Result<Vec<Arc<Table>>> {
        let mut tables: Vec<Arc<Table>> = Vec::with_capacity(names.len());
        for (name, only) in names {
            let table = self.table(name)?;
            let only = &(*only && !table.is_hypertable());
            if *only && table.is_partitioned() {
                return Err(Error::new(
                    SqlState::WRONG_OBJECT_TYPE,
                    "cannot truncate only a partitioned table",
                )
                .with_hint(
                    "Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions directly.",
                ));
            }
            let below = if *only { Vec::new() } else { descendants(self.catalog, &table) };
            for table in std::iter::once(table).chain(below) {
                if !tables.iter().any(|known| known.id == table.id) {
                    tables.push(table);
                }
            }
        }
        Ok(tables)
    }

    /// The name under which the catalog has what a statement names, if it has it: the session's own temporary relation before
    /// any other, then what the schemas of `search_path` have.
    pub(crate) fn stored<'n>(&self, name: &'n str) -> Cow<'n, str> {
        if let Some(Ref::Object(id)) = Ref::of(name) {
            return self.catalog.name_by_id(id).map_or(Cow::Borrowed(name), |it| Cow::Owned(it.to_owned()));
        }
        if name.starts_with('\0') {
            return Cow::Borrowed(name);
        }
        if let Some((schema, own)) = names::split_written(name) {
            let stored = match schema {
                "public" => return Cow::Borrowed(own),
                "pg_temp" => self.catalog.temporary.as_ref().map(|prefix| format!("{prefix}{own}")),
                _ => self.catalog.schema(schema).map(|id| names::stored_in(id, own)),
            };
            return stored.map_or(Cow::Borrowed(name), Cow::Owned);
        }
        if let Some(view) = self.views.last() {
            return self.meant_by_view(*view, name);
        }
        if self.reading.is_stored {
            return Cow::Borrowed(name);
        }
        if let Some(prefix) = &self.catalog.temporary {
            let own = format!("{prefix}{name}");
            if self.catalog.is_taken(&own) && !self.comes_first(name) {
                return Cow::Owned(own);
            }
        }
        let Some(schemas) = self.path() else { return Cow::Borrowed(name) };
        let stored = |schema: &Option<u32>| match schema {
            Some(id) => Cow::Owned(names::stored_in(*id, name)),
            None => Cow::Borrowed(name),
        };
        let found = schemas.iter().map(stored).find(|it| self.catalog.is_taken(it));
        // One that nothing has.
        found.unwrap_or_else(|| Cow::Owned(format!("\0\0{name}")))
    }

    /// Whether a schema has the name that `search_path` names before `pg_temp`, which comes first where it is not named.
    fn comes_first(&self, name: &str) -> bool {
        let path = self.access.actor.path.as_deref().unwrap_or(&[]);
        let Some(place) = path.iter().position(|schema| schema == "pg_temp") else { return false };
        path[..place].iter().any(|schema| match schema.as_str() {
            "public" => self.catalog.is_taken(name),
            schema => {
                let id = self.catalog.schema(schema);
                id.is_some_and(|id| self.catalog.is_taken(&names::stored_in(id, name)))
            }
        })
    }

    /// The schemas of `search_path` that there are, `public` as `None`. `None`: nothing but `public`.
    pub(crate) fn path(&self) -> Option<Vec<Option<u32>>> {
        self.catalog.searched(self.access.actor.user, self.access.actor.path.as_ref())
    }

    fn meant_by_view<'n>(&self, view: u32, name: &'n str) -> Cow<'n, str> {
        for id in self.catalog.depends_of(view) {
            let stored = self.catalog.relation_name(*id);
            if let Some(stored) = stored.filter(|stored| names::last(stored) == name) {
                return Cow::Owned(stored.to_owned());
            }
        }
        Cow::Borrowed(name)
    }

    /// What something of this stored name is called in another schema. Errors: 3F000, 42501.
    pub(crate) fn name_in(&self, schema: &Name, stored: &str) -> Result<String> {
        let there = names::written(&schema.text, names::last(stored));
        Ok(self.new_name(&Name { text: there, at: schema.at })?.text)
    }

    /// The name that a relation or type to be made is stored under. Errors: 3F000, 42501.
    pub(crate) fn new_name(&self, name: &Name) -> Result<Name> {
        let stored = self.placed_name(name)?;
        self.catalog.require_schema(self.access.actor.user, &stored.text, Privileges::CREATE).map(|()| stored)
    }

    fn placed_name(&self, name: &Name) -> Result<Name> {
        let stored = |text: String| Name { text, at: name.at };
        match names::split_written(&name.text) {
            Some(("public", _)) if !self.catalog.lacks_public => {}
            Some(("pg_temp", _)) => return self.temporary_name(&name.own()),
            Some((schema @ ("pg_catalog" | "information_schema" | crate::system::SYSTEM_VIEW_SCHEMA), _)) => {
                let message = format!("permission denied for schema {schema}");
                return Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
            }
            Some((schema, own)) => {
                let id = self.catalog.schema(schema).ok_or_else(|| no_schema(schema, name.at))?;
                return Ok(stored(names::stored_in(id, own)));
            }
            None => match self.path().map(|path| path.first().copied()) {
                None | Some(Some(None)) => {}
                Some(Some(Some(id))) => return Ok(stored(names::stored_in(id, &name.text))),
                Some(None) => {
                    let message = "no schema has been selected to create in";
                    return Err(Error::new(SqlState::UNDEFINED_SCHEMA, message).at(name.at));
                }
            },
        }
        Ok(name.own())
    }

    /// The name of a temporary relation to be made.
    pub(crate) fn temporary_name(&self, name: &Name) -> Result<Name> {
        let Some(prefix) = &self.catalog.temporary else {
            return Err(Error::unsupported("a temporary table here").at(name.at));
        };
        self.access.require(DATABASE, ObjectKind::Database, Privileges::TEMPORARY)?;
        Ok(Name { text: format!("{prefix}{}", name.text), at: name.at })
    }

    /// The name that a table to be made is stored under. Errors: 3F000; 42P16 for a temporary one in a schema.
    pub(crate) fn temporary_name_if(&self, temporary: bool, name: &Name) -> Result<Name> {
        match names::split_written(&name.text) {
            _ if !temporary => self.new_name(name),
            None | Some(("pg_temp", _)) => self.temporary_name(&name.own()),
            Some(_) => {
                let message = "cannot create temporary relation in non-temporary schema";
                Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).at(name.at))
            }
        }
    }

    /// Errors: 42704.
    pub(crate) fn meant(&self, name: &TypeName) -> Result<Meant> {
        match &name.named {
            None => Ok(Meant { ty: name.ty, domain: None }),
            Some(named) => self.named_type(named),
        }
    }

    /// `_vector` as `vector[]`, unless something else has that name.
    pub(crate) fn underscored_array(&self, named: &NamedType) -> Option<NamedType> {
        let text = match names::split_written(&named.name.text) {
            Some((schema, own)) => names::written(schema, own.strip_prefix('_')?),
            None => named.name.text.strip_prefix('_')?.to_owned(),
        };
        let is_meant = !named.is_array
            && !self.catalog.is_taken(&self.stored(&named.name.text))
            && self.catalog.user_type(&self.stored(&text)).is_some();
        is_meant.then(|| NamedType {
            name: Name { text, at: named.name.at },
            is_array: true,
            modifiers: named.modifiers.clone(),
        })
    }

    /// The type of a variable. A system relation has no row type here, so such a variable takes the fields of the row that it is given.
    pub(crate) fn variable_type(&self, name: &TypeName) -> Result<Meant> {
        if name.named.as_ref().is_some_and(|named| !named.is_array && self.is_system_relation(&named.name)) {
            return Ok(Meant { ty: SqlType::Record(0), domain: None });
        }
        self.meant(name)
    }

    /// Whether a name means a relation of `pg_catalog` or `information_schema`, and no user's.
    fn is_system_relation(&self, name: &Name) -> bool {
        let (schema, own) = names::split_written(&name.text).unwrap_or(("pg_catalog", &name.text));
        let is_listed = crate::system::written_relation(schema, own).is_some()
            || crate::system::view(schema, own).is_some();
        is_listed
            && (schema == "information_schema" || own.starts_with("pg_"))
            && !self.catalog.is_taken(&self.stored(&name.text))
    }

    /// Errors: 42704; 0A000 for an array of a domain over an array.
    pub(crate) fn named_type(&self, named: &NamedType) -> Result<Meant> {
        let NamedType { name, is_array, modifiers } = named;
        if let Some((table, column)) = name.text.split_once(ast::TYPE_OF_COLUMN) {
            return self.type_of_column(Name { text: table.to_owned(), at: name.at }, column);
        }
        if let Some(("information_schema", own)) = orrery_types::names::split_written(&name.text)
            && let Some(ty) = domain_of_system(own).filter(|_| !is_array)
        {
            return Ok(Meant { ty, domain: None });
        }
        if let Some(array) = self.underscored_array(named) {
            return self.named_type(&array);
        }
        let stored = self.stored(&name.text);
        let (ty, domain) = match self.catalog.user_type(&stored) {
            Some(found) => match &found.kind {
                UserTypeKind::Backed(own) => (SqlType::TextBacked(*own), None),
                UserTypeKind::Vector(kind) => {
                    (kind.with_modifiers(modifiers).map_err(|it| it.at(name.at))?, None)
                }
                UserTypeKind::Enum(_) => (SqlType::Enum(found.id), None),
                UserTypeKind::Composite(_) => (SqlType::Record(found.id), None),
                UserTypeKind::Domain(domain) => (domain.base, Some(found.clone())),
            },
            None if name.text == "record" => (SqlType::Record(0), None),
            None => match self
                .catalog
                .table(&stored)
                .map(|it| it.id.0)
                .or(self.catalog.view(&stored).map(|it| it.id))
            {
                Some(relation) => (SqlType::Record(relation), None),
                None if let Some(kind) = orrery_types::text_backed::TextBacked::named(&name.text) => {
                    (SqlType::TextBacked(kind), None)
                }
                None if orrery_expr::functions::unbuilt::is_known_type(&name.text) => {
                    return Err(Error::unsupported(format!("type {}", name.text)).at(name.at));
                }
                None if self.is_system_relation(name) => {
                    return Err(Error::unsupported("the row type of a system relation").at(name.at));
                }
                None if VectorKind::ALL.iter().any(|it| it.name() == name.text)
                    && !self.catalog.extensions.contains_key("vector") =>
                {
                    return Err(undefined(name).with_hint("Run CREATE EXTENSION vector first."));
                }
                None => return Err(undefined(name)),
            },
        };
        if !modifiers.is_empty() && (domain.is_some() || ty.vector().is_none()) {
            let message = format!("type modifier is not allowed for type \"{}\"", names::shown(&name.text));
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(name.at));
        }
        if !is_array {
            return Ok(Meant { ty, domain });
        }
        let ty =
            ty.array().ok_or_else(|| Error::unsupported(format!("array of {}", name.text)).at(name.at))?;
        Ok(Meant { ty, domain })
    }

    /// A table of the catalog. Errors: 42P01; 0A000 for a view.
    pub(crate) fn table(&self, name: &Name) -> Result<Arc<Table>> {
        super::frames::refuse_change(self.catalog, name)?;
        match self.catalog.table(&self.stored(&name.text)) {
            Some(table) => self.access.require_usage(&table.name).map(|()| table.clone()),
            None if self.catalog.has_index_named(&self.stored(&name.text)) => {
                let message = format!("cannot open relation \"{}\": it is an index", name.text);
                Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at))
            }
            None if self.catalog.view(&self.stored(&name.text)).is_some() => {
                Err(Error::unsupported(format!("change of view \"{}\"", name.text)).at(name.at))
            }
            None => Err(no_table(name)),
        }
    }
}

/// What PostgreSQL's `information_schema` has its columns of: domains there, their types here.
fn domain_of_system(name: &str) -> Option<SqlType> {
    Some(match name {
        "sql_identifier" => SqlType::Name,
        "character_data" | "yes_or_no" => SqlType::Varchar(None),
        "cardinal_number" => SqlType::Int4,
        "time_stamp" => SqlType::Timestamptz,
        _ => return None,
    })
}
