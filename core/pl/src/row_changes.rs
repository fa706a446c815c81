//! A row type may lose or gain fields in the middle of a call, by the routine's own ALTER TABLE or by one that a statement
//! waited for. Rows are assigned by position, so the variables take the new fields, and the caller still gets the old ones.

use crate::instance::Call;
use crate::variables::RowType;
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// A row type as one catalog has it.
struct Version {
    row: Arc<RowType>,
    /// Those of a table's columns. The fields of a composite type or a view have none.
    ordinals: Option<Vec<usize>>,
}

impl Version {
    fn new(id: u32, row: Arc<RowType>, catalog: &Catalog) -> Version {
        let columns = catalog.table_by_id(id).map(|table| catalog.access.shown_columns(table));
        let ordinals = columns.map(|columns| columns.map(|(ordinal, _)| ordinal).collect());
        Version { row, ordinals }
    }
}

/// Turns the rows of one version of a type into those of another.
pub(crate) struct RowChange {
    to: Arc<RowType>,
    /// For each field of `to`, its place in the other version. One that has none becomes NULL.
    sources: Vec<Option<usize>>,
    /// The fields of the other version.
    source_count: usize,
}

impl RowChange {
    /// `None` if both have the same fields under the same names.
    fn between(from: &Version, to: Version) -> Option<RowChange> {
        let sources = match (&from.ordinals, &to.ordinals) {
            (Some(known), Some(wanted)) => {
                wanted.iter().map(|ordinal| known.iter().position(|other| other == ordinal)).collect()
            }
            _ => sources_by_name(&from.row, &to.row),
        };
        let source_count = from.row.0.len();
        let is_same =
            from.row.names().eq(to.row.names()) && sources.iter().copied().eq((0..source_count).map(Some));
        (!is_same).then_some(RowChange { to: to.row, sources, source_count })
    }

    fn apply(&self, value: Datum) -> Datum {
        let Datum::Record(record) = &value else { return value };
        let pick = |sources: &[Option<usize>]| {
            let field =
                |source: &Option<usize>| record.fields.get((*source)?).map(|field| field.value.clone());
            self.to.value(sources.iter().map(|source| field(source).unwrap_or(Datum::Null)).collect())
        };
        if record.fields.len() == self.source_count {
            return pick(&self.sources);
        }

        // An array has kept this row from before an earlier change.
        RowType::of_value(&value).map_or(Datum::Null, |own| pick(&sources_by_name(&own, &self.to)))
    }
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
}

impl Call<'_> {
    /// Called when the catalog is no longer `before`, and the cache is empty.
    pub(crate) fn follow_row_types(&mut self, before: &Catalog) {
        for variable in 0..self.own.slots.len() {
            if let Some(change) = self.change_of_variable(variable, before) {
                let slot = &mut self.own.slots[variable];
                slot.value = change.apply(std::mem::replace(&mut slot.value, Datum::Null));
                slot.row = Some(change.to);
            }
        }
        self.to_callers_row = self.change_of_result();
    }

    /// The result with the fields that the calling statement was planned for.
    #[inline]
    pub(crate) fn for_caller(&self, value: Datum) -> Datum {
        match &self.to_callers_row {
            Some(change) => change.apply(value),
            None => value,
        }
    }

    fn change_of_variable(&mut self, variable: usize, before: &Catalog) -> Option<RowChange> {
        let slot = &self.own.slots[variable];
        let SqlType::Record(id @ 1..) = slot.declared.ty else { return None };
        let old = Version::new(id, slot.row.clone()?, before);
        let mut change = RowChange::between(&old, self.current_version(id)?)?;

        // The fields that stay keep their types, as their values do.
        for ((_, ty), source) in Arc::make_mut(&mut change.to).0.iter_mut().zip(&change.sources) {
            if let Some((_, old_type)) = source.and_then(|place| old.row.0.get(place)) {
                ty.clone_from(old_type);
            }
        }
        Some(change)
    }

    /// From the fields that the result's type has now to those that it had when the call began.
    fn change_of_result(&mut self) -> Option<RowChange> {
        let SqlType::Record(id @ 1..) = self.own.routine.result else { return None };
        let catalog = self.own.typed_under.as_ref()?;
        let row = Arc::new(RowType::of_fields(self.own.resolver.fields(catalog, id)?));
        let at_start = Version::new(id, row, catalog);
        RowChange::between(&self.current_version(id)?, at_start)
    }

    fn current_version(&mut self, id: u32) -> Option<Version> {
        let row = self.row_type(SqlType::Record(id))?;
        Some(Version::new(id, row, self.host.catalog()))
    }
}
