//! ALTER TYPE that changes stored values: it renames an enum's label, or adds, drops or renames a composite type's field.
//!
//! Values are stored with their labels and field names. So the tables that hold the type are rewritten, and the constants of stored
//! definitions are replaced. Where a definition cannot follow, the change is refused.

use super::alter::At;
use super::change::Change;
use super::rewrite::{Fill, keep_all};
use crate::bind::{Alter, Reshape};
use orrery_base::{Error, Result, SqlState};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, ConstantType, Definition, Node, Table, UserType, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::text::{self, FormatSettings};
use orrery_types::{SqlType, names};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How a value of the type changes.
#[derive(Clone, Debug, PartialEq)]
pub enum ValueChange {
    Label {
        from: String,
        to: String,
    },
    /// For each field, its place before; `None` for a new one.
    Fields(Vec<Option<usize>>),
}

/// A change of a type with all that holds its values.
#[derive(Clone, Debug)]
pub struct TypeRewrite {
    /// What the type becomes.
    pub ty: UserType,
    pub tables: Vec<Arc<Table>>,
    change: ValueChange,
    /// The type itself and the domains and composite types around it, as they were.
    holders: BTreeMap<u32, Arc<UserType>>,
}

impl TypeRewrite {
    pub(crate) fn new(catalog: &Catalog, ty: UserType, change: ValueChange) -> TypeRewrite {
        let mut own = TypeRewrite { ty, change, tables: Vec::new(), holders: BTreeMap::new() };
        let row_types = stored_row_types(catalog);
        loop {
            let count = own.holders.len();
            for other in catalog.types.values().chain(&row_types) {
                let is_holder = match &other.kind {
                    _ if other.id == own.ty.id => true,
                    UserTypeKind::Composite(fields) => fields.iter().any(|it| own.is_in(it.1)),
                    UserTypeKind::Domain(domain) => own.is_in(domain.base),
                    UserTypeKind::Backed(_) | UserTypeKind::Vector(_) | UserTypeKind::Enum(_) => false,
                };
                own.holders.extend(is_holder.then(|| (other.id, other.clone())));
            }
            if own.holders.len() == count {
                break;
            }
        }
        let holds = |table: &&Arc<Table>| {
            table.columns.iter().any(|it| own.is_in(it.ty) && (!it.hidden || it.generated.is_some()))
        };
        own.tables = catalog.tables.values().filter(holds).cloned().collect();
        own
    }

    fn holder(&self, ty: SqlType) -> Option<&UserType> {
        match ty.element().unwrap_or(ty) {
            SqlType::Enum(id) | SqlType::Record(id) => self.holders.get(&id).map(|it| &**it),
            _ => None,
        }
    }

    /// Whether values of `ty` contain values of the changed type.
    fn is_in(&self, ty: SqlType) -> bool {
        self.holder(ty).is_some()
    }

    /// What a value of `ty` becomes.
    pub(super) fn value(&self, value: &Datum, ty: SqlType) -> Datum {
        let Some(holder) = self.holder(ty) else { return value.clone() };
        match (value, &self.change) {
            (Datum::Array(array), _) => {
                let items = array.items.iter().map(|it| self.value(it, ty)).collect();
                Datum::Array(
                    ArrayValue { element: array.element, dimensions: array.dimensions.clone(), items }.into(),
                )
            }
            (Datum::Text(label), ValueChange::Label { from, to }) if **label == **from => {
                Datum::Text(to.as_str().into())
            }
            (Datum::Record(row), ValueChange::Fields(places)) if holder.id == self.ty.id => {
                let fields = fields_of(&self.ty).iter().zip(places).map(|((name, ty, _), place)| {
                    let name = name.as_str().into();
                    match place.and_then(|it| row.fields.get(it)) {
                        Some(old) => Field { name, ..old.clone() },
                        None => Field { name, ty: ty.base(), value: Datum::Null },
                    }
                });
                Datum::Record(RecordValue { fields: fields.collect() }.into())
            }
            (Datum::Record(row), _) => {
                let fields = row.fields.iter().zip(fields_of(holder));
                let fields =
                    fields.map(|(old, of)| Field { value: self.value(&old.value, of.1), ..old.clone() });
                Datum::Record(RecordValue { fields: fields.collect() }.into())
            }
            _ => value.clone(),
        }
    }

    /// Whether rows of the type get other fields, not only other names for them.
    fn changes_shape(&self) -> bool {
        let count = self.holders.get(&self.ty.id).map_or(0, |it| fields_of(it).len());
        matches!(&self.change, ValueChange::Fields(places) if !places.iter().copied().eq((0..count).map(Some)))
    }

    /// Lets a definition follow the change, and returns whether it can. `is_beside`: it belongs to something that holds the type.
    fn follow(&self, catalog: &Catalog, definition: &mut Definition, ty: SqlType, is_beside: bool) -> bool {
        let from = match &self.change {
            ValueChange::Label { from, .. } => from,
            ValueChange::Fields(places) => {
                let takes_type = |id: &u32| {
                    self.holders.contains_key(id)
                        || catalog.functions.contains_key(id) && self.is_in_object(catalog, *id)
                };
                if self.changes_shape() && (self.is_in(ty) || definition.objects().iter().any(takes_type)) {
                    let types = fields_of(&self.ty).iter().map(|it| it.1).collect();
                    let reshape = Reshape { catalog, id: self.ty.id, places, types, holders: &self.holders };
                    let Some(new) = reshape.definition(definition, ty) else { return false };
                    *definition = new;
                }
                return definition.move_fields(self.ty.id, places);
            }
        };
        let may_have_values =
            is_beside || definition.objects().into_iter().any(|id| self.is_in_object(catalog, id));
        // Nested in an array or a row, the label's quotes and backslashes would be escaped.
        let stem = from.split(['"', '\\']).next().unwrap_or_default();
        let mut can_follow = true;
        definition.replace_constants(&mut |text, ty| {
            let new = match ty {
                _ if !text.contains(stem) => return None,
                ConstantType::User { id, is_array } => self.constant(text, self.holders.get(&id)?, is_array),
                ConstantType::Unknown if may_have_values && (text == from || text.contains(['{', '('])) => {
                    None
                }
                _ => return None,
            };
            can_follow &= new.is_some();
            new
        });
        can_follow
    }

    /// The new text of a constant of the enum, of a domain over it, or of an array of it.
    fn constant(&self, text: &str, holder: &UserType, is_array: bool) -> Option<String> {
        let (own, format) = (SqlType::Enum(self.ty.id), FormatSettings::default());
        if holder.id != self.ty.id && !matches!(&holder.kind, UserTypeKind::Domain(it) if it.base == own) {
            return None;
        }
        let read_as = if is_array { SqlType::Text.array()? } else { SqlType::Text };
        let value = text::parse_with(text, read_as, format).ok()?;
        Some(text::format(&self.value(&value, own), read_as, format))
    }

    /// Whether values of the type may come from, or go to, this object.
    fn is_in_object(&self, catalog: &Catalog, id: u32) -> bool {
        let in_signature = catalog.functions.get(&id).is_some_and(|function| {
            let mut types = function.parameters.iter().map(|it| it.ty).chain([function.result]);
            types.any(|it| it.plain().is_some_and(|ty| self.is_in(ty)))
        });
        in_signature
            || self.holders.contains_key(&id)
            || self.tables.iter().any(|it| it.id.0 == id)
            || catalog.view_by_id(id).is_some_and(|view| view.columns.iter().any(|it| self.is_in(it.ty)))
    }

    fn refusal(&self, catalog: &Catalog, user: &Node) -> Error {
        let (shown, user) = (names::last(&self.ty.name), catalog.describe_node(user));
        let message = format!("cannot alter type \"{shown}\" because {user} uses it");
        Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(
            "Drop the definition that names or makes such a value, and create it again afterwards.",
        )
    }

    /// [`TypeRewrite::follow`] for the definitions of one object. Returns whether any has changed.
    /// `types`: what the first of them are assigned to. Errors: 0A000.
    fn follow_all<'d>(
        &self,
        catalog: &Catalog,
        id: u32,
        types: &[SqlType],
        definitions: impl IntoIterator<Item = &'d mut Definition>,
    ) -> Result<bool> {
        let mut has_changed = false;
        for (place, definition) in definitions.into_iter().enumerate() {
            let ty = types.get(place).copied().unwrap_or(SqlType::Unknown);
            let before = definition.clone();
            if !self.follow(catalog, definition, ty, self.is_in_object(catalog, id)) {
                return Err(self.refusal(catalog, &Node::Object(id)));
            }
            has_changed |= *definition != before;
        }
        Ok(has_changed)
    }
}

fn fields_of(ty: &UserType) -> &[(String, SqlType, Option<u32>)] {
    if let UserTypeKind::Composite(fields) = &ty.kind { fields } else { &[] }
}

impl Change {
    /// Errors: 0A000; 40001 if the type or the tables that hold it have changed since the statement was bound.
    pub(super) async fn rewrite_type(&mut self, at: At<'_>, bound: &TypeRewrite) -> Result<()> {
        let change = Arc::new(TypeRewrite::new(&self.catalog, bound.ty.clone(), bound.change.clone()));
        let is_locked = |table: &Arc<Table>| bound.tables.iter().any(|it| it.id == table.id);
        if change.holders != bound.holders || !change.tables.iter().all(is_locked) {
            let message = "could not serialize access due to a concurrent schema change";
            return Err(Error::new(SqlState::SERIALIZATION_FAILURE, message));
        }
        // A key that is an expression may have the type although no column has.
        let has_such_key = |table: &Arc<Table>| {
            let mut keys = table.inheritance.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
            keys.any(|key| change.is_in(key.ty))
        };
        if self.catalog.tables.values().any(has_such_key) {
            return Err(Error::unsupported("changing the values of a type that is a partition key"));
        }
        self.follow_in_definitions(&change)?;
        self.put_type(change.ty.clone())?;
        for table in &change.tables {
            self.rewrite_values(at, &self.current(table)?, &change).await?;
        }
        Ok(())
    }

    fn follow_in_definitions(&mut self, change: &TypeRewrite) -> Result<()> {
        let catalog = &self.catalog.clone();
        for mut table in catalog.tables.values().map(|it| (**it).clone()) {
            let id = table.id.0;
            let types = Vec::from_iter(
                table.columns.iter().flat_map(|it| it.default.iter().chain(&it.generated).map(|_| it.ty)),
            );
            if change.follow_all(catalog, id, &types, table.definitions_mut())? {
                self.put_altered(table)?;
            }
            let mut triggers = catalog.access.of(id).triggers.clone();
            if change.follow_all(catalog, id, &[], triggers.iter_mut().flat_map(|it| &mut it.condition))? {
                self.catalog.access.update(id, |it| it.triggers = triggers);
            }
            let mut policies = catalog.access.of(id).policies.clone();
            let conditions = policies.iter_mut().flat_map(|it| it.using.iter_mut().chain(&mut it.check));
            if change.follow_all(catalog, id, &[], conditions)? {
                self.catalog.access.update(id, |it| it.policies = policies);
            }
        }
        for id in std::collections::BTreeSet::from_iter(catalog.rules().map(|(relation, _)| relation)) {
            let mut rules = catalog.access.of(id).rules.clone();
            if change.follow_all(
                catalog,
                id,
                &[],
                rules.iter_mut().flat_map(|rule| rule.definitions_mut()),
            )? {
                self.catalog.access.update(id, |security| security.rules = rules);
            }
        }
        for mut view in catalog.views.values().chain(catalog.materialized.values()).map(|it| (**it).clone()) {
            if change.follow_all(catalog, view.id, &[], [&mut view.query])? {
                self.put_view(view)?;
            }
        }
        for mut ty in catalog.types.values().map(|it| (**it).clone()) {
            let base = match &ty.kind {
                UserTypeKind::Domain(domain) if domain.default.is_some() => Some(domain.base),
                _ => None,
            };
            if change.follow_all(catalog, ty.id, base.as_slice(), ty.definitions_mut())? {
                self.put_type(ty)?;
            }
        }
        for mut function in catalog.functions.values().map(|it| (**it).clone()) {
            let with_default = function.parameters.iter().filter(|it| it.default.is_some());
            let types = Vec::from_iter(with_default.map(|it| it.ty.plain().unwrap_or(SqlType::Unknown)));
            let defaults = function.parameters.iter_mut().flat_map(|it| &mut it.default);
            if change.follow_all(catalog, function.id, &types, defaults.chain([&mut function.body]))? {
                self.put_function(function)?;
            }
        }
        Ok(())
    }

    async fn rewrite_values(&mut self, at: At<'_>, table: &Table, change: &Arc<TypeRewrite>) -> Result<()> {
        let is_changed = |ordinal: usize| change.is_in(table.columns[ordinal].ty);
        let convert = |fill| match fill {
            Fill::Keep(ordinal) if is_changed(ordinal) => Fill::Convert(ordinal, change.clone()),
            other => other,
        };
        let mut fills: Vec<Fill> = keep_all(table).into_iter().map(convert).collect();
        self.txn.delete(super::STATISTICS, &table.id.0.to_be_bytes())?;
        // The old rows go with the index expressions that have the old labels.
        let old = self.before.table_by_id(table.id.0).map_or(table, |it| it).clone();
        let (mut new, _) =
            self.rewrite(at, &old, Table { statistics: None, ..table.clone() }, &mut fills).await?;
        // Generated columns and index expressions are computed from the new values, in a second pass.
        let converted = Arc::new(new.clone());
        let mut computed = Alter::new(&self.catalog, &converted).generated()?;
        let inputs = computed.clone();
        for (_, value) in &mut computed {
            *value = value
                .clone()
                .replace_columns(&|id| inputs.iter().find(|it| it.0 == id).map(|it| it.1.clone()));
        }
        computed.retain(|it| !it.1.columns_all(|ordinal| !is_changed(ordinal)));
        if !computed.is_empty() {
            self.txn.begin_statement()?;
            let mut fills = keep_all(&converted);
            computed.into_iter().for_each(|(ordinal, value)| fills[ordinal] = Fill::Expr(value));
            (new, _) = self.rewrite(at, &converted, new, &mut fills).await?;
        }
        self.put_altered(new)
    }
}

/// The row types of tables that columns, fields or domains have, as composite types.
fn stored_row_types(catalog: &Catalog) -> Vec<Arc<UserType>> {
    let columns = catalog.tables.values().flat_map(|it| &it.columns).map(|it| it.ty);
    let fields = catalog.types.values().flat_map(|it| fields_of(it)).map(|it| it.1);
    let bases = catalog.types.values().flat_map(|it| catalog.domains(it.id)).map(|it| it.base);
    let as_composite = |ty: SqlType| {
        let SqlType::Record(id) = ty.element().unwrap_or(ty) else { return None };
        let name = catalog.table_by_id(id)?.name.clone();
        let fields = catalog.row_fields(id).into_iter().map(|it| (it.0.to_owned(), it.1, it.2)).collect();
        Some(Arc::new(UserType { id, name, kind: UserTypeKind::Composite(fields) }))
    };
    columns.chain(fields).chain(bases).filter_map(as_composite).collect()
}
