//! System columns: `tableoid`, the number of the table that a row is stored in; `ctid`, which is its key here; and `xmin`.

mod ctid;
mod xmin;
mod xmin_order;

pub(super) use ctid::Ctid;
pub(super) use xmin::age_of_xmin;
pub(super) use xmin_order::XminFlow;

use crate::bind::expressions::expr::ExprBinder;
use crate::bind::queries::scope::StoredTable;
use crate::bind::stored::record::Meaning;
use crate::system::oids;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::Name;
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};

/// Those that PostgreSQL has.
const NAMES: [&str; 6] = ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];

/// Whether a statement may ask for `ctid`.
pub(super) fn may_ask_for_keys(text: &str) -> bool {
    text.as_bytes().windows(4).any(|part| part.eq_ignore_ascii_case(b"ctid"))
}

/// Whether a column of this name is the system's.
pub(super) fn is_one(name: &str) -> bool {
    NAMES.contains(&name)
}

/// Errors: 42701 for a column of a table that would have such a name.
pub(crate) fn refuse_name(name: &Name) -> Result<()> {
    if !is_one(&name.text) {
        return Ok(());
    }
    let message = format!("column name \"{}\" conflicts with a system column name", name.text);
    Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(name.at))
}

/// The number of a table, as a value.
pub(super) fn number_of(id: u32) -> Expr {
    Expr::Literal { value: Datum::Int8(oids::of(id)), ty: SqlType::Reg(Reg::Oid) }
}

impl ExprBinder<'_, '_> {
    /// `tableoid`; `None`: the name is another, or no table in scope has one. Errors: 42702; 0A000 for other system columns.
    pub(super) fn system_column(&mut self, table: Option<&Name>, name: &Name) -> Result<Option<Expr>> {
        let scope = self.scope;
        if !is_one(&name.text) || scope.stored.is_empty() {
            return Ok(None);
        }
        let is_meant = |it: &&StoredTable| match table {
            Some(table) => *it.name == *scope.local_name(&table.text),
            None => !it.is_joined,
        };
        let mut meant = scope.stored.iter().filter(is_meant);
        let Some(found) = meant.next() else { return Ok(None) };
        self.binder.record_meaning(name.at, || Meaning::SystemColumn(scope.range(&found.name)));
        if let Some(value) = found.changed_by.as_ref().filter(|_| name.text == "xmax") {
            return Ok(Some(value.clone()));
        }
        if let Some(place @ ("column generation expressions" | "check constraints")) =
            self.binder.level.forbidden
            && name.text == "xmin"
        {
            let message = format!("cannot use system column \"xmin\" in {place}");
            return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(name.at));
        }
        // A row of the catalog has no version of its own, so it shows the catalog's.
        if name.text == "xmin" && found.id == 0 {
            return Ok(Some(Expr::Literal {
                value: Datum::Int8(self.binder.catalog.version as i64),
                ty: SqlType::Int8,
            }));
        }
        let key = found.key.filter(|_| name.text == "ctid");
        if !matches!(name.text.as_str(), "tableoid" | "xmin") && key.is_none() {
            return Err(Error::unsupported(format!("system column \"{}\"", name.text)).at(name.at));
        }
        if meant.next().is_some() {
            let message = format!("column reference \"{}\" is ambiguous", name.text);
            return Err(Error::new(SqlState::AMBIGUOUS_COLUMN, message).at(name.at));
        }
        if name.text == "xmin" {
            return self.row_version(found, name).map(Some);
        }
        // No privilege can be granted on a system column alone, and `ctid` is the primary key in another form.
        // The relations of the system catalog have the id 0, and were checked when they were opened.
        if found.id != 0 && (key.is_some() || !self.binder.is_in_definition()) {
            self.binder.access().require_read(found.id)?;
        }
        if let Some(key) = key {
            self.binder.read_column(key)?;
            let table = self.binder.catalog.table_by_id(found.id);
            let is_withheld =
                |ordinal: &usize| self.binder.catalog.access.withheld.contains(found.id, *ordinal);
            if table.is_some_and(|table| table.primary_key.iter().any(is_withheld)) {
                return Err(self.binder.catalog.denied(found.id));
            }
            let has_row_ids = table.is_none_or(|table| table.primary_key.is_empty());
            self.binder.shared.keys.ctids.push(Ctid {
                key,
                table: found.id,
                row_table: found.row_table,
                has_row_ids,
            });
        }
        let value = number_of(found.id);
        let value = match (found.row_table, &found.nullable) {
            _ if let Some(id) = key => Expr::Column { id, ty: SqlType::Bytea },
            (Some(id), _) => Expr::Column { id, ty: SqlType::Reg(Reg::Oid) },
            (None, Some(columns)) if !columns.is_empty() => {
                self.binder.beside_columns(columns.clone(), value)
            }
            (None, _) => return Ok(Some(value)),
        };
        if let Expr::Column { id, .. } = value
            && !self.binder.level.in_aggregate
            && !self.binder.level.references.iter().any(|it| it.0 == id)
        {
            self.binder.level.references.push((id, name.clone()));
        }
        Ok(Some(value))
    }
}
