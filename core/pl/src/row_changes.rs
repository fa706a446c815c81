//! A row type may change in the middle of a call, by the routine's own ALTER TABLE or by one that a statement waited for.
//! Fields are read by position, so the rows in variables take the new fields, and the caller still gets the old ones.

use crate::instance::Call;
use crate::variables::{Place, RowType, Slot};
use crate::{Resolver, Statement};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::cast::cast_datum;
use orrery_parse::plpgsql::{Reference, VariableId};
use orrery_parse::{Called, Parsed};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::text::FormatSettings;
use orrery_types::{LogicalType, SqlType};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Turns the rows of one version of a type into those of another.
struct RowChange {
    from: RowType,
    to: Arc<RowType>,
    /// For each field of `to`, its place in `from`. One that has none becomes NULL.
    sources: Vec<Option<usize>>,
    from_ordinals: Option<Vec<usize>>,
    to_ordinals: Option<Vec<usize>>,
}

/// The value that a variable had in a column that was dropped. A rollback may bring the column back.
pub(crate) struct DroppedField {
    ordinal: Option<usize>,
    field: Field,
}

impl RowChange {
    fn new(resolver: &dyn Resolver, id: u32, from: &Catalog, to: &Catalog) -> Option<RowChange> {
        let row = |catalog| resolver.fields(catalog, id).map(RowType::of_fields);
        let (from_row, to_row) = (row(from)?, row(to)?);
        let (from_ordinals, to_ordinals) = (ordinals(from, id), ordinals(to, id));
        let sources = match (&from_ordinals, &to_ordinals) {
            (Some(known), Some(wanted)) => {
                wanted.iter().map(|ordinal| known.iter().position(|other| other == ordinal)).collect()
            }
            _ => sources_by_name(&from_row, &to_row),
        };
        Some(RowChange { from: from_row, to: Arc::new(to_row), sources, from_ordinals, to_ordinals })
    }

    fn is_identity(&self) -> bool {
        self.from == *self.to && self.sources.iter().copied().eq((0..self.from.0.len()).map(Some))
    }

    /// The fields of a row that the change drops.
    fn dropped_fields(&self, value: &Datum) -> Vec<DroppedField> {
        let Datum::Record(record) = value else { return Vec::new() };
        let dropped = |(place, field): (usize, &Field)| {
            let ordinal = self.from_ordinals.as_ref().and_then(|ordinals| ordinals.get(place).copied());
            (!self.sources.contains(&Some(place))).then(|| DroppedField { ordinal, field: field.clone() })
        };
        record.fields.iter().enumerate().filter_map(dropped).collect()
    }

    /// Gives the fields that the change has added their earlier values, if they are columns that have come back.
    fn restore(&self, value: &mut Datum, dropped: &[DroppedField]) {
        let (Datum::Record(record), Some(ordinals)) = (value, &self.to_ordinals) else { return };
        let fields = Arc::make_mut(record).fields.iter_mut().zip(ordinals).zip(&self.sources);
        for ((field, ordinal), _) in fields.filter(|(_, source)| source.is_none()) {
            let is_same = |old: &&DroppedField| {
                old.ordinal == Some(*ordinal) && old.field.name == field.name && old.field.ty == field.ty
            };
            if let Some(old) = dropped.iter().rfind(is_same) {
                field.value = old.field.value.clone();
            }
        }
    }
}

/// Those of a table's columns. The fields of a composite type or a view have none.
fn ordinals(catalog: &Catalog, id: u32) -> Option<Vec<usize>> {
    let table = catalog.table_by_id(id)?;
    Some(catalog.access.shown_columns(table).map(|(ordinal, _)| ordinal).collect())
}

/// Without ordinals, a field that has a new name in the same place is taken for a renamed one.
fn sources_by_name(from: &RowType, to: &RowType) -> Vec<Option<usize>> {
    let has_traded_names =
        from.types().eq(to.types()) && to.names().all(|name| from.place_of(name).is_some());
    if has_traded_names {
        return (0..to.0.len()).map(Some).collect();
    }
    let source = |(place, (name, ty)): (usize, (&str, SqlType))| {
        let is_renamed = from
            .0
            .get(place)
            .is_some_and(|(old_name, old_type)| old_type.ty.base() == ty && to.place_of(old_name).is_none());
        from.place_of(name).or(is_renamed.then_some(place))
    };
    to.names().zip(to.types()).enumerate().map(source).collect()
}

/// The same number in another numeric type. `None` if the field is no number, or that type does not have its value.
fn same_number(field: &Field, ty: SqlType) -> Option<Field> {
    if field.ty == ty.base() || !field.ty.is_numeric() || !ty.is_numeric() {
        return None;
    }
    let cast = |value: &Datum, to: SqlType| cast_datum(value, to, false, FormatSettings::default()).ok();
    let value = cast(&field.value, ty)?;
    (cast(&value, field.ty)? == field.value).then(|| Field { name: field.name.clone(), ty: ty.base(), value })
}

/// The id of a named row type, or of the elements of an array of one.
fn row_type_id(ty: SqlType) -> Option<u32> {
    match ty.element().unwrap_or(ty) {
        SqlType::Record(id @ 1..) => Some(id),
        _ => None,
    }
}

/// What differs between two catalogs, by the id of the row type. `None` stands for a type whose rows stay as they are.
#[derive(Default)]
pub(crate) struct RowChanges(BTreeMap<u32, Option<RowChange>>);

impl RowChanges {
    /// How the rows in values of these types differ between two catalogs. `None` if they do not.
    fn between(
        resolver: &dyn Resolver,
        types: impl IntoIterator<Item = SqlType>,
        from: &Arc<Catalog>,
        to: &Arc<Catalog>,
    ) -> Option<RowChanges> {
        if Arc::ptr_eq(from, to) {
            return None;
        }
        let mut changes = RowChanges::default();
        let mut has_changed = false;
        for ty in types {
            has_changed |= changes.add(resolver, ty, from, to);
        }
        has_changed.then_some(changes)
    }

    /// [`RowChanges::between`] for the rows of a loop. If there are none, `from` moves on, so that the next round need not compare.
    pub(crate) fn since(
        resolver: &dyn Resolver,
        types: impl IntoIterator<Item = SqlType>,
        from: &mut Arc<Catalog>,
        now: &Arc<Catalog>,
    ) -> Option<RowChanges> {
        let changes = RowChanges::between(resolver, types, from, now);
        if changes.is_none() {
            from.clone_from(now);
        }
        changes
    }

    /// Adds a type and those of its fields. Returns whether any of them has changed.
    fn add(&mut self, resolver: &dyn Resolver, ty: SqlType, from: &Catalog, to: &Catalog) -> bool {
        let Some(id) = row_type_id(ty) else { return false };
        if let Some(known) = self.0.get(&id) {
            return known.is_some();
        }
        let Some(change) = RowChange::new(resolver, id, from, to) else { return false };
        let mut has_changed = !change.is_identity();
        for (_, field) in &change.from.0 {
            has_changed |= self.add(resolver, field.ty, from, to);
        }
        self.0.insert(id, has_changed.then_some(change));
        has_changed
    }

    fn get(&self, ty: SqlType) -> Option<&RowChange> {
        self.0.get(&row_type_id(ty)?)?.as_ref()
    }

    /// Changes all rows in a value of this type.
    pub(crate) fn apply(&self, value: &mut Datum, ty: SqlType) {
        let Some(change) = self.get(ty) else { return };
        match value {
            Datum::Array(array) => {
                Arc::make_mut(array).items.iter_mut().for_each(|item| self.apply(item, ty));
            }
            Datum::Record(record) if record.fields.len() == change.from.0.len() => {
                self.apply_to_fields(Arc::make_mut(record), &change.from);
                *value = change.to.picked(record, &change.sources);
            }
            _ => change.to.take_by_name(value),
        }
    }

    fn apply_to_fields(&self, record: &mut RecordValue, row: &RowType) {
        for (field, (_, ty)) in record.fields.iter_mut().zip(&row.0) {
            self.apply(&mut field.value, ty.ty);
        }
    }

    fn apply_to_variable(&self, slot: &mut Slot) {
        let Some(old) = slot.row.clone() else {
            return self.apply(&mut slot.value, slot.ty);
        };
        let Some(change) = self.get(slot.ty) else {
            // A row of no named type may hold rows that have one.
            if let Datum::Record(record) = &mut slot.value {
                self.apply_to_fields(Arc::make_mut(record), &old);
            }
            return;
        };
        let mut dropped = slot.remnants.take().filter(|_| !slot.value.is_null()).unwrap_or_default();
        dropped.extend(change.dropped_fields(&slot.value));
        self.apply(&mut slot.value, slot.ty);
        change.restore(&mut slot.value, &dropped);

        // Only numbers are cast, so any other field keeps the old type until the variable is assigned.
        let fields = if let Datum::Record(record) = &slot.value { &record.fields[..] } else { &[] };
        let mut row = RowType::clone(&change.to);
        for (((_, ty), source), field) in row.0.iter_mut().zip(&change.sources).zip(fields) {
            let old_field = source.and_then(|place| old.0.get(place));
            if let Some((_, old_type)) = old_field.filter(|(_, old_type)| old_type.ty != ty.ty)
                && !field.value.is_null()
                && (field.ty == old_type.ty.base() || field.ty != ty.ty.base())
            {
                ty.clone_from(old_type);
            }
        }
        slot.remnants = (row != *change.to || !dropped.is_empty()).then_some(dropped);
        slot.row = Some(Arc::new(row));
    }

    /// A parameter is the copy of a variable, and changes as that does.
    fn apply_to_parameter(&self, value: &mut Datum, ty: &mut LogicalType) {
        let mut slots = [Slot {
            declared: (&*ty).into(),
            collation: ty.collation.clone(),
            ty: ty.ty,
            row: ty.fields.known().map(|list| Arc::new(RowType(list.fields.clone()))),
            remnants: None,
            value: value.clone(),
        }];
        self.apply_to_variable(&mut slots[0]);
        let place = Place { variable: 0, field: None };
        *ty = place.logical_type(&slots);
        value.clone_from(place.get(&slots));
    }
}

/// A type, and those of its fields where it lists them, since an anonymous row may hold rows of a named type.
fn with_field_types(ty: &LogicalType) -> impl Iterator<Item = SqlType> {
    let fields = ty.fields.known().into_iter().flat_map(|list| &list.fields);
    std::iter::once(ty.ty).chain(fields.map(|(_, field)| field.ty))
}

fn types_in_parameters(parsed: &Parsed) -> impl Iterator<Item = SqlType> {
    parsed.of.iter().flat_map(|called| &called.parameter_types).flat_map(with_field_types)
}

/// Whether the rows in the parameters of a routine's statement have other fields under `now` than under `before`.
pub fn has_outdated_rows(
    parsed: &Parsed,
    resolver: &dyn Resolver,
    before: &Arc<Catalog>,
    now: &Arc<Catalog>,
) -> bool {
    RowChanges::between(resolver, types_in_parameters(parsed), before, now).is_some()
}

impl Statement {
    /// Whether a parameter holds rows of a named type.
    pub fn takes_named_rows(&self) -> bool {
        types_in_parameters(&self.parsed).any(|ty| row_type_id(ty).is_some())
    }

    /// Gives the parameters and their `values`, which were made under `before`, the fields that they have under `now`.
    /// Returns whether there was any change.
    pub fn follow_row_types(
        &mut self,
        values: &mut [Datum],
        resolver: &dyn Resolver,
        before: &Arc<Catalog>,
        now: &Arc<Catalog>,
    ) -> bool {
        let changes = RowChanges::between(resolver, types_in_parameters(&self.parsed), before, now);
        let (Some(changes), Some(called)) = (changes, &self.parsed.of) else { return false };
        let mut called = Called::clone(called);
        for (value, ty) in values.iter_mut().zip(&mut called.parameter_types) {
            if with_field_types(ty).any(|held| changes.get(held).is_some()) {
                changes.apply_to_parameter(value, ty);
            }
        }
        self.parsed = Arc::new(Parsed { of: Some(Arc::new(called)), ..Parsed::clone(&self.parsed) });
        self.prepared = None;
        true
    }
}

impl RowType {
    fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| &**name)
    }

    fn types(&self) -> impl Iterator<Item = SqlType> {
        self.0.iter().map(|(_, ty)| ty.ty.base())
    }

    fn place_of(&self, name: &str) -> Option<usize> {
        self.names().position(|known| known == name)
    }

    /// A row with these names, and the fields that `record` has in the places `sources`.
    fn picked(&self, record: &RecordValue, sources: &[Option<usize>]) -> Datum {
        let fields = self.0.iter().zip(sources).map(|((name, ty), source)| {
            let name = name.clone();
            match source.and_then(|place| record.fields.get(place)).filter(|field| !field.value.is_null()) {
                Some(field) => Field { name, ..same_number(field, ty.ty).unwrap_or_else(|| field.clone()) },
                None => Field { name, ty: ty.ty.base(), value: Datum::Null },
            }
        });
        Datum::Record(Arc::new(RecordValue { fields: fields.collect() }))
    }

    /// Gives these fields to a row of an unknown version of the type.
    fn take_by_name(&self, value: &mut Datum) {
        if let Some(own) = RowType::of_value(value)
            && let Datum::Record(record) = value
        {
            *value = self.picked(record, &sources_by_name(&own, self));
        }
    }
}

/// How the result gets the fields that the calling statement was planned for.
pub(crate) struct ResultChanges {
    /// From the types of now to those at the start of the call.
    to_start: RowChanges,
    /// The fields that the caller expects of a named row type, which may have changed even before the call.
    planned: Option<RowType>,
}

impl Call<'_> {
    /// Called when the catalog is no longer `before`, and the cache is empty.
    pub(crate) fn follow_row_types(&mut self, before: &Catalog) {
        let (resolver, now) = (self.own.resolver, self.host.catalog());
        let mut changes = RowChanges::default();
        for slot in &mut self.own.slots {
            let mut has_changed = changes.add(resolver, slot.ty, before, now);
            for (_, field) in slot.row.iter().flat_map(|row| &row.0) {
                has_changed |= changes.add(resolver, field.ty, before, now);
            }
            if has_changed {
                changes.apply_to_variable(slot);
            }
        }
        self.follow_result_type();
    }

    pub(crate) fn follow_result_type(&mut self) {
        self.own.cache.result_changes = self.result_changes().map(Arc::new);
    }

    fn result_changes(&self) -> Option<ResultChanges> {
        let (resolver, routine) = (self.own.resolver, &self.own.routine);
        // An array keeps its new rows, since its caller is mostly a routine, which follows the change too.
        let SqlType::Record(id @ 1..) = routine.result else { return None };
        let at_start = self.own.typed_under.as_ref()?;
        let mut to_start = RowChanges::default();
        let has_changed = to_start.add(resolver, routine.result, self.host.catalog(), at_start);

        // The row of the output parameters belongs to the function, and no ALTER changes its own fields.
        let started =
            resolver.fields(at_start, id).filter(|_| id != routine.function.id).map(RowType::of_fields);
        let planned = started.zip(routine.fields.as_deref()).and_then(|(started, fields)| {
            let planned = RowType::of_columns(fields);
            let is_same = planned.names().eq(started.names()) && planned.types().eq(started.types());
            (has_changed || !is_same).then_some(planned)
        });
        (has_changed || planned.is_some()).then_some(ResultChanges { to_start, planned })
    }

    /// The result with the fields that the calling statement was planned for.
    /// Errors: those of a cast to a field's old type, and 42804 if that would change the value.
    pub(crate) async fn for_caller(&mut self, value: Datum) -> Result<Datum> {
        match self.own.cache.result_changes.clone() {
            Some(changes) => Box::pin(self.with_planned_fields(value, &changes)).await,
            None => Ok(value),
        }
    }

    async fn with_planned_fields(&mut self, mut value: Datum, changes: &ResultChanges) -> Result<Datum> {
        changes.to_start.apply(&mut value, self.own.routine.result);
        let Some(planned) = &changes.planned else { return Ok(value) };
        planned.take_by_name(&mut value);
        if let Datum::Record(record) = &mut value {
            for (field, ty) in Arc::make_mut(record).fields.iter_mut().zip(planned.types()) {
                self.cast_without_loss(field, ty).await?;
            }
        }
        Ok(value)
    }

    async fn cast_without_loss(&mut self, field: &mut Field, ty: SqlType) -> Result<()> {
        // A row value does not say which enum a label belongs to.
        if field.ty == ty || matches!(field.ty.element().unwrap_or(field.ty), SqlType::Enum(_)) {
            return Ok(());
        }
        let cast = self.convert(field.value.clone(), field.ty, ty.into()).await?;
        if self.convert(cast.clone(), ty, field.ty.into()).await? != field.value {
            let (name, given, wanted) = (&field.name, field.ty.name(), ty.name());
            let detail = format!("Field \"{name}\" has type {given}, but the query expects {wanted}.");
            let message = "the row type of the function's result has changed";
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail));
        }
        (field.value, field.ty) = (cast, ty);
        Ok(())
    }

    /// [`Call::assign_row`] for a row of a query that was planned before `changes`.
    pub(crate) async fn assign_older_row(
        &mut self,
        targets: &[Reference],
        mut values: Vec<Datum>,
        row: &Arc<RowType>,
        changes: &RowChanges,
    ) -> Result<()> {
        if let &[Reference { variable, field: None }] = targets
            && let Some(change) = changes.get(self.own.slots[variable].declared.ty)
            && change.from.0.len() == row.0.len()
        {
            // The columns fit the old fields, and go to them by position, so the variable takes them in its old form.
            let value = self.convert_row(values, row, &change.from).await?;
            let slot = &mut self.own.slots[variable];
            slot.value = value;
            slot.row = Some(Arc::new(change.from.clone()));
            slot.remnants = None;
            changes.apply_to_variable(slot);
            return Ok(());
        }
        for (value, (_, column)) in values.iter_mut().zip(&row.0) {
            changes.apply(value, column.ty);
        }
        self.assign_row(targets, values, row).await
    }

    /// Forgets what a variable has kept of earlier versions of its type. Its value is about to be replaced.
    #[cold]
    pub(crate) fn forget_remnants(&mut self, variable: VariableId) {
        let row = self.row_type(self.own.slots[variable].ty);
        let slot = &mut self.own.slots[variable];
        (slot.row, slot.remnants) = (row, None);
    }
}

impl Slot {
    /// Called with a new value, because a statement that was planned before a change still gives rows with the old fields.
    #[inline]
    pub(crate) fn conform_value(&mut self) {
        if let (Datum::Record(record), Some(row)) = (&self.value, &self.row)
            && record.fields.len() != row.0.len()
        {
            row.take_by_name(&mut self.value);
        }
    }
}
