//! System columns: `tableoid`, the number of the table that a row is stored in, and `ctid`, which tells its rows apart: their keys here.

use crate::bind::expressions::expr::ExprBinder;
use crate::bind::queries::scope::StoredTable;
use crate::bind::state::KeyRequests;
use crate::bind::stored::record::Meaning;
use crate::system::oids;
use orrery_base::{Error, Result, SqlState, limits};
use orrery_expr::Expr;
use orrery_parse::ast::Name;
use orrery_types::blanks::TrimBlanks;
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType, encode};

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

impl KeyRequests {
    /// A literal beside `ctid`: a row's key as it is shown, or `(block,place)`, which stands for the row that came as number so and so into
    /// a table without a primary key. Errors: 22P02; 0A000 for such a place in another table.
    pub(super) fn beside_ctid(&self, ctid: &Expr, (literal, at): (Expr, u32)) -> Result<Expr> {
        let (Expr::Column { id, .. }, Expr::Literal { value: Datum::Text(text), ty: SqlType::Unknown }) =
            (ctid, &literal)
        else {
            return Ok(literal);
        };
        let Some((_, is_counted)) = self.ctids.iter().find(|it| it.0 == *id) else { return Ok(literal) };
        if text.starts_with("\\x") {
            return Ok(literal);
        }
        let parts = text.trim_blanks().strip_prefix('(').and_then(|it| it.strip_suffix(')'));
        let parts = parts.and_then(|it| it.split_once(','));
        let place = parts.and_then(|(block, place)| {
            Some((block.trim_blanks().parse::<u32>().ok()?, place.trim_blanks().parse::<u16>().ok()?))
        });
        let Some((block, place)) = place else {
            let message = format!("invalid input syntax for type tid: \"{text}\"");
            return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message).at(at));
        };
        // Programs read a whole table as the range of all places.
        if let (0, 0) | (u32::MAX, _) = (block, place) {
            let key = vec![u8::MAX; if block == 0 { 0 } else { limits::KEY_BYTES_MAX + 1 }];
            return Ok(Expr::Literal { value: Datum::Bytea(key.into()), ty: SqlType::Bytea });
        }
        if !is_counted {
            return Err(Error::unsupported("a place as ctid of a table with a primary key").at(at));
        }
        let mut key = Vec::new();
        encode::row_id_key(i64::from(block) << 16 | i64::from(place), &mut key);
        Ok(Expr::Literal { value: Datum::Bytea(key.into()), ty: SqlType::Bytea })
    }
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
        // A row of the catalog has no version of its own, so it shows the catalog's.
        if name.text == "xmin" && found.id == 0 {
            return Ok(Some(Expr::Literal {
                value: Datum::Int8(self.binder.catalog.version as i64),
                ty: SqlType::Int8,
            }));
        }
        let key = found.key.filter(|_| name.text == "ctid");
        if name.text != NAMES[0] && key.is_none() {
            return Err(Error::unsupported(format!("system column \"{}\"", name.text)).at(name.at));
        }
        if meant.next().is_some() {
            let message = format!("column reference \"{}\" is ambiguous", name.text);
            return Err(Error::new(SqlState::AMBIGUOUS_COLUMN, message).at(name.at));
        }
        // No privilege can be granted on a system column alone, and `ctid` is the primary key in another form.
        // The relations of the system catalog have the id 0, and were checked when they were opened.
        if found.id != 0 && (key.is_some() || !self.binder.is_in_definition()) {
            self.binder.access().require_read(found.id)?;
        }
        if let Some(key) = key {
            self.binder.read_column(key)?;
            let table = self.binder.catalog.table_by_id(found.id);
            self.binder.shared.keys.ctids.push((key, table.is_none_or(|table| table.primary_key.is_empty())));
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
