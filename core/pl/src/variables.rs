//! Variables, their types, and assignment.

use crate::instance::Call;
use crate::row_changes::DroppedField;
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_parse::plpgsql::{Reference, SqlId, VariableId, VariableType};
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::{Collation, LogicalType, RowFields, SqlType};
use std::sync::Arc;

/// How deep a `record` may hold rows within rows. A loop could build a value that overflows the stack of whatever walks it.
const ROW_DEPTH_MAX: usize = 100;

/// What an assignment converts to: a [`LogicalType`] without its collation, which changes no value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Type {
    pub ty: SqlType,
    pub domain: Option<u32>,
}

impl From<SqlType> for Type {
    fn from(ty: SqlType) -> Type {
        Type { ty, domain: None }
    }
}

impl From<&LogicalType> for Type {
    fn from(full: &LogicalType) -> Type {
        Type { ty: full.ty, domain: full.domain }
    }
}

impl Type {
    /// Whether values of `ty` are assigned as they are.
    pub(crate) fn takes(self, ty: SqlType) -> bool {
        self.domain.is_none()
            && (self.ty == ty || self.ty == SqlType::Unknown || self.ty == ty.base_of_value())
    }
}

#[derive(Clone, PartialEq)]
pub(crate) struct RowType(pub(crate) Vec<(Arc<str>, LogicalType)>);

impl RowType {
    pub(crate) fn of_fields(fields: Vec<(String, LogicalType)>) -> RowType {
        RowType(fields.into_iter().map(|(name, ty)| (name.into(), ty)).collect())
    }

    pub(crate) fn of_columns(columns: &[(String, SqlType)]) -> RowType {
        RowType(columns.iter().map(|(name, ty)| (name.as_str().into(), (*ty).into())).collect())
    }

    pub(crate) fn of_value(value: &Datum) -> Option<Arc<RowType>> {
        let Datum::Record(record) = value else { return None };
        // A row value does not say which enum a label belongs to.
        let field = |it: &Field| {
            (it.name.clone(), if it.ty == SqlType::Enum(0) { SqlType::Text } else { it.ty }.into())
        };
        Some(Arc::new(RowType(record.fields.iter().map(field).collect())))
    }

    /// A row of these values. Missing ones are NULL.
    pub(crate) fn value(&self, values: Vec<Datum>) -> Datum {
        let mut values = values.into_iter();
        let field = |(name, ty): &(Arc<str>, LogicalType)| Field {
            name: name.clone(),
            ty: ty.ty.base(),
            value: values.next().unwrap_or(Datum::Null),
        };
        Datum::Record(Arc::new(RecordValue { fields: self.0.iter().map(field).collect() }))
    }
}

pub(crate) struct Slot {
    pub(crate) declared: Type,
    pub(crate) collation: Collation,
    /// The type that SQL sees.
    pub(crate) ty: SqlType,
    /// `None` for a scalar, and for a `record` that was not assigned yet.
    pub(crate) row: Option<Arc<RowType>>,
    /// Set if the value is older than an ALTER of its type, and has lost these fields or keeps old types in `row`.
    pub(crate) remnants: Option<Vec<DroppedField>>,
    pub(crate) value: Datum,
}

/// A variable, or one of its fields by position.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Place {
    pub(crate) variable: VariableId,
    pub(crate) field: Option<usize>,
}

impl Place {
    /// The type that SQL sees.
    pub(crate) fn logical_type(self, slots: &[Slot]) -> LogicalType {
        let slot = &slots[self.variable];
        match self.field.and_then(|field| slot.row.as_ref()?.0.get(field)) {
            Some((_, field)) => LogicalType { ty: field.ty.base_of_value(), ..field.clone() },
            None => {
                let fields =
                    slot.row.as_ref().map_or(RowFields::Unknown, |row| RowFields::new(row.0.iter().cloned()));
                LogicalType {
                    ty: slot.ty,
                    domain: slot.declared.domain,
                    collation: slot.collation.clone(),
                    fields,
                }
            }
        }
    }

    #[inline]
    pub(crate) fn get(self, slots: &[Slot]) -> &Datum {
        match (&slots[self.variable].value, self.field) {
            (value, None) => value,
            (Datum::Record(record), Some(field)) => {
                record.fields.get(field).map_or(&Datum::Null, |it| &it.value)
            }
            _ => &Datum::Null,
        }
    }
}

impl Slot {
    /// Whether it takes the type of what is assigned to it.
    pub(crate) fn is_dynamic(&self) -> bool {
        matches!(self.declared.ty, SqlType::Record(0) | SqlType::Unknown)
    }

    fn set_field(&mut self, field: usize, value: Datum) {
        // A field of type `record` takes any row, so what was known of the one before is void.
        if let Some(row) = &mut self.row
            && row.0[field].1.fields != RowFields::Unknown
        {
            Arc::make_mut(row).0[field].1.fields = RowFields::Unknown;
        }
        if let Some(row) = &self.row
            && !matches!(&self.value, Datum::Record(record) if field < record.fields.len())
        {
            self.value = row.value(fields_of(&self.value));
        }
        if let Datum::Record(record) = &mut self.value {
            Arc::make_mut(record).fields[field].value = value;
        }
    }
}

pub(crate) fn fields_of(value: &Datum) -> Vec<Datum> {
    if let Datum::Record(record) = value {
        record.fields.iter().map(|it| it.value.clone()).collect()
    } else {
        Vec::new()
    }
}

fn depth(value: &Datum) -> usize {
    match value {
        Datum::Record(record) => 1 + record.fields.iter().map(|it| depth(&it.value)).max().unwrap_or(0),
        Datum::Array(array) if matches!(array.element, SqlType::Record(_)) => {
            array.items.iter().map(depth).max().unwrap_or(0)
        }
        _ => 0,
    }
}

impl Call<'_> {
    pub(crate) fn set_found(&mut self, is_found: bool) {
        if let Some(found) = self.program.found {
            self.own.slots[found].value = Datum::Bool(is_found);
        }
    }

    /// The fields of a named row type.
    pub(crate) fn row_type(&mut self, ty: SqlType) -> Option<Arc<RowType>> {
        let SqlType::Record(id @ 1..) = ty else { return None };
        if let Some(known) = self.own.cache.row_types.get(&id) {
            return Some(known.clone());
        }
        let fields = self.own.resolver.fields(self.host.catalog(), id)?;
        let row = Arc::new(RowType::of_fields(fields));
        self.own.cache.row_types.insert(id, row.clone());
        Some(row)
    }

    pub(crate) fn row_type_of(&mut self, value: &Datum, ty: SqlType) -> Option<Arc<RowType>> {
        self.row_type(ty).or_else(|| RowType::of_value(value))
    }

    /// Errors: 55000 for a field of a `record` that was not assigned; 42703.
    #[inline]
    pub(crate) fn place(&self, reference: &Reference) -> Result<(Place, Type)> {
        let (variable, slot) = (reference.variable, &self.own.slots[reference.variable]);
        let Some(name) = &reference.field else {
            return Ok((Place { variable, field: None }, slot.declared));
        };
        let found = slot.row.iter().flat_map(|row| row.0.iter().enumerate()).find(|it| *it.1.0 == **name);
        found
            .map(|(field, it)| (Place { variable, field: Some(field) }, Type::from(&it.1)))
            .ok_or_else(|| self.no_field(variable, name))
    }

    #[cold]
    fn no_field(&self, variable: VariableId, field: &str) -> Error {
        let (name, slot) = (&self.program.variables[variable].name, &self.own.slots[variable]);
        // Triggers use it to tell the versions of a row apart, which neither a key nor a hash of values can do.
        if field == "ctid" && matches!(self.program.variables[variable].ty, VariableType::Trigger(_)) {
            return Error::unsupported("ctid of a trigger's row");
        }
        match slot.row.is_none() && slot.is_dynamic() {
            true => Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("record \"{name}\" is not assigned yet"),
            ),
            false => {
                Error::new(SqlState::UNDEFINED_COLUMN, format!("record \"{name}\" has no field \"{field}\""))
            }
        }
    }

    pub(crate) fn declared_type(&self, reference: &Reference) -> Result<Type> {
        self.place(reference).map(|it| it.1)
    }

    /// Stores a value that has the place's type. Errors: 22004.
    #[inline]
    pub(crate) fn store(&mut self, place: Place, value: Datum) -> Result<()> {
        let (slot, variable) = (&mut self.own.slots[place.variable], &self.program.variables[place.variable]);
        if slot.is_dynamic() && depth(&value) > ROW_DEPTH_MAX {
            return Err(Error::new(
                SqlState::STATEMENT_TOO_COMPLEX,
                format!("rows are nested more than {ROW_DEPTH_MAX} levels deep"),
            ));
        }
        match place.field {
            Some(field) => slot.set_field(field, value),
            None if variable.not_null && value.is_null() => {
                let message = format!(
                    "null value cannot be assigned to variable \"{}\" declared NOT NULL",
                    variable.name
                );
                return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
            }
            None => slot.value = value,
        }
        Ok(())
    }

    pub(crate) async fn initialize(&mut self, id: VariableId, default: Option<SqlId>) -> Result<()> {
        if self.own.slots[id].remnants.is_some() {
            self.forget_remnants(id);
        }
        let (slot, variable, target) =
            (&mut self.own.slots[id], &self.program.variables[id], Reference::whole(id));
        // A bound cursor's portal has the variable's name.
        slot.value = variable.cursor.as_ref().map(|_| variable.name.as_str()).into();
        if slot.is_dynamic() {
            (slot.ty, slot.row) = (slot.declared.ty, None);
        }
        match (default, slot.declared) {
            (Some(default), _) => self.assign_expression(&target, default).await,
            (None, Type { ty, domain: Some(_) }) => self.assign(&target, Datum::Null, ty).await,
            (None, _) => Ok(()),
        }
    }

    pub(crate) async fn assign_expression(&mut self, target: &Reference, sql: SqlId) -> Result<()> {
        let (place, declared) = self.place(target)?;
        let (value, ty) = self.evaluate(sql, declared).await?;
        match declared.ty {
            SqlType::Record(_) | SqlType::Unknown => self.assign(target, value, ty).await,
            // The field may have moved while the expression ran.
            _ if place.field.is_some() => self.store(self.place(target)?.0, value),
            _ => self.store(place, value),
        }
    }

    /// Assigns a value of any type.
    pub(crate) async fn assign(
        &mut self,
        target: &Reference,
        mut value: Datum,
        ty: impl Into<LogicalType>,
    ) -> Result<()> {
        let LogicalType { ty, fields, .. } = ty.into();
        let (mut place, declared) = self.place(target)?;
        if !declared.takes(ty) {
            value = self.convert(value, ty, declared).await?;
            // The field may have moved while the cast ran.
            (place, _) = self.place(target)?;
        }
        if place.field.is_none() && self.own.slots[place.variable].remnants.is_some() {
            self.forget_remnants(place.variable);
        }
        if place.field.is_none() && self.own.slots[place.variable].is_dynamic() {
            let row = match fields
                .known()
                .filter(|list| list.is_uniform && ty == SqlType::Record(0) && !value.is_null())
            {
                Some(list) => Some(Arc::new(RowType(list.fields.clone()))),
                None => self.row_type_of(&value, ty),
            };
            let slot = &mut self.own.slots[place.variable];
            slot.ty = if row.is_some() || declared.ty == SqlType::Unknown {
                ty.base_of_value()
            } else {
                declared.ty
            };
            slot.row = row;
        }
        self.store(place, value)?;
        self.own.slots[place.variable].conform_value();
        Ok(())
    }

    /// Assigns a query's row to one row variable, or its columns to several variables. Missing values are NULL.
    pub(crate) async fn assign_row(
        &mut self,
        targets: &[Reference],
        values: Vec<Datum>,
        row: &Arc<RowType>,
    ) -> Result<()> {
        if let &[Reference { variable, field: None }] = targets
            && matches!(self.own.slots[variable].declared.ty, SqlType::Record(_))
        {
            if self.own.slots[variable].remnants.is_some() {
                self.forget_remnants(variable);
            }
            let slot = &mut self.own.slots[variable];
            let value = match slot.row.clone().filter(|_| !slot.is_dynamic()) {
                Some(own) => self.convert_row(values, row, &own).await?,
                None => {
                    (slot.ty, slot.row) = (SqlType::Record(0), Some(row.clone()));
                    row.value(values)
                }
            };
            return self.store(Place { variable, field: None }, value);
        }
        let mut values = values.into_iter().zip(&row.0).map(|(value, field)| (value, field.1.ty));
        for target in targets {
            let (value, ty) = values.next().unwrap_or((Datum::Null, SqlType::Text));
            self.assign(target, value, ty).await?;
        }
        Ok(())
    }

    /// Converts a row field by field, by position.
    pub(crate) async fn convert_row(
        &mut self,
        mut values: Vec<Datum>,
        from: &RowType,
        to: &RowType,
    ) -> Result<Datum> {
        for ((value, (_, from)), (_, to)) in values.iter_mut().zip(&from.0).zip(&to.0) {
            let to = Type::from(to);
            if Type::from(from) != to && !to.takes(from.ty) {
                *value = self.convert(std::mem::replace(value, Datum::Null), from.ty, to).await?;
            }
        }
        Ok(to.value(values))
    }

    /// Converts by the assignment cast, or else through text.
    pub(crate) fn convert(&mut self, value: Datum, from: SqlType, to: Type) -> BoxFuture<'_, Result<Datum>> {
        Box::pin(async move {
            if to.takes(from) || value.is_null() && to.domain.is_none() {
                return Ok(value);
            }
            match (self.row_type_of(&value, from), self.row_type(to.ty)) {
                (Some(_), None) if to.ty == SqlType::Record(0) => Ok(value),
                (None, None) if to.ty == SqlType::Record(0) => Err(Error::new(
                    SqlState::DATATYPE_MISMATCH,
                    "cannot assign non-composite value to a record variable",
                )),
                (Some(own), Some(wanted)) if from != to.ty => {
                    let row = self.convert_row(fields_of(&value), &own, &wanted).await?;
                    self.convert(row, to.ty, to).await
                }
                _ => self.cast(value, from.base_of_value(), to).await,
            }
        })
    }
}
