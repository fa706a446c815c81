//! A row type may lose or gain fields in the middle of a call, by the routine's own ALTER TABLE or by one that a statement
//! waited for. Rows are assigned by position, so the variables take the new fields, and the caller still gets the old ones.

use crate::instance::Call;
use crate::variables::RowType;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::Arc;

impl RowType {
    fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| &**name)
    }

    /// A row of another version of this type, with these fields. One that it lacks is NULL.
    fn adapted(&self, value: Datum) -> Datum {
        let Datum::Record(record) = &value else { return value };
        let values = self.0.iter().enumerate().map(|(place, (name, ty))| {
            let renamed = || {
                let field = record.fields.get(place)?;
                (field.ty == ty.ty.base() && self.names().all(|known| known != &*field.name)).then_some(field)
            };
            let field = record.fields.iter().find(|field| field.name == *name).or_else(renamed);
            field.map_or(Datum::Null, |field| field.value.clone())
        });
        self.value(values.collect())
    }
}

impl Call<'_> {
    /// Called when the catalog has changed, and the cache is empty.
    pub(crate) fn follow_row_types(&mut self) {
        for variable in 0..self.own.slots.len() {
            let slot = &self.own.slots[variable];
            let Some(old) = slot.row.clone().filter(|_| !slot.is_dynamic()) else { continue };
            if let Some(new) = self.changed_row_type(slot.declared.ty, &old) {
                let slot = &mut self.own.slots[variable];
                slot.value = new.adapted(std::mem::replace(&mut slot.value, Datum::Null));
                slot.row = Some(new);
            }
        }
        let result = self.own.routine.result;
        let at_start = self.row_type_at_start(result);
        self.callers_row = at_start.filter(|old| self.changed_row_type(result, old).is_some());
    }

    /// The result with the fields that the calling statement was planned for.
    #[inline]
    pub(crate) fn for_caller(&self, value: Datum) -> Datum {
        match &self.callers_row {
            Some(row) => row.adapted(value),
            None => value,
        }
    }

    /// The type's fields now, if they have other names than `old`. Those that stay keep their types, as their values do.
    fn changed_row_type(&mut self, ty: SqlType, old: &RowType) -> Option<Arc<RowType>> {
        let mut new = self.row_type(ty).filter(|new| !new.names().eq(old.names()))?;
        for (name, ty) in &mut Arc::make_mut(&mut new).0 {
            if let Some((_, old_type)) = old.0.iter().find(|(old_name, _)| old_name == name) {
                ty.clone_from(old_type);
            }
        }
        Some(new)
    }

    fn row_type_at_start(&self, ty: SqlType) -> Option<Arc<RowType>> {
        let SqlType::Record(id @ 1..) = ty else { return None };
        let fields = self.own.resolver.fields(self.own.typed_under.as_ref()?, id)?;
        Some(Arc::new(RowType::of_fields(fields)))
    }
}
