//! Converts between `ctid`, which is a row's key, and the `tid` that clients such as postgres_fdw read and send back.

use super::number_of;
use crate::bind::binder::Binder;
use crate::bind::null;
use crate::bind::writes::dml::TableScope;
use orrery_base::{Error, Result, SqlState, limits};
use orrery_expr::Expr;
use orrery_expr::functions::Scalar;
use orrery_expr::functions::row_identity::{
    COLUMN_OF_KEY, HANDED_OUT, KEY_OF_TID, TABLE_OF_TID, TID, TID_OF_KEY, tid_number,
};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType, encode};

/// A column that the statement reads as `ctid`.
pub(crate) struct Ctid {
    pub(super) key: ColumnId,
    pub(super) table: u32,
    /// Which table each row is stored in, where that is not always the same.
    pub(super) row_table: Option<ColumnId>,
    /// The table has no primary key, so its rows are counted as they come.
    pub(super) has_row_ids: bool,
}

impl Binder<'_> {
    /// Makes a key of what is compared with `ctid`: a `tid`, or the text of one. Errors: 22P02; 0A000 for a made-up place in a table
    /// with a primary key.
    pub(crate) fn beside_ctid(&mut self, ctid: &Expr, (value, at): (Expr, u32)) -> Result<Expr> {
        let mut ctids = self.shared.keys.ctids.iter();
        let Some(&Ctid { has_row_ids, .. }) =
            ctids.find(|known| matches!(ctid, Expr::Column { id, .. } if *id == known.key))
        else {
            return Ok(value);
        };
        let place = match &value {
            Expr::Literal { value: Datum::Text(text), ty }
                if [SqlType::Unknown, TID].contains(ty) && !text.starts_with("\\x") =>
            {
                match constant_key(text, has_row_ids).map_err(|error| error.at(at))? {
                    Some(key) => return Ok(Expr::Literal { value: key.into(), ty: SqlType::Bytea }),
                    None => Expr::Literal { value: Datum::Text(text.clone()), ty: TID },
                }
            }
            // As bytes, a parameter takes both a key and the text of a `tid`. The items of an IN list have become bytes in the same way.
            Expr::Param { ty: SqlType::Unknown | SqlType::Bytea, .. }
                if !self.shared.parameters.sees_outside(&value) =>
            {
                self.coerce(value, SqlType::Bytea, CastContext::Implicit, at)?
            }
            Expr::Literal { value: Datum::Bytea(bytes), .. } if bytes.starts_with(b"(") => value,
            _ if value.ty() == TID => value,
            _ => return Ok(value),
        };
        Ok(call(&KEY_OF_TID, vec![place, Expr::bool(has_row_ids)], SqlType::Bytea))
    }

    /// What follows from `ctid = tid` in a WHERE: the row's partition, since others may have the same key, and the columns of its primary
    /// key, by which it is found without a scan.
    pub(crate) fn implied_by_ctid(
        &mut self,
        table: &Table,
        scope: &TableScope,
        key: ColumnId,
        condition: &Expr,
    ) -> Result<Vec<Expr>> {
        let conjuncts =
            if let Expr::And(parts) = condition { &parts[..] } else { std::slice::from_ref(condition) };
        let mut implied = Vec::new();
        for conjunct in conjuncts {
            let Expr::Call { function: operator, args: sides, .. } = conjunct else { continue };
            let [Expr::Column { id, .. }, wanted @ Expr::Call { function, args, .. }] = &sides[..] else {
                continue;
            };
            let is_lookup = operator.name == "=" && *id == key && std::ptr::eq(*function, &KEY_OF_TID);
            if !is_lookup || !matches!(args[0], Expr::Param { .. } | Expr::Literal { .. }) {
                continue;
            }
            if let Some(id) = scope.ids.get(table.columns.len()) {
                let own = self.column_expr(*id);
                let ty = own.ty();
                let named = Expr::Coalesce {
                    args: vec![call(&TABLE_OF_TID, args[..1].to_vec(), ty), own.clone()],
                    ty,
                };
                implied.push(Expr::IsNotDistinct(Box::new(own), Box::new(named)));
            }
            // A table that inherits may have another primary key.
            if scope.is_of_several(table) && !table.is_partitioned() {
                continue;
            }
            let mut read = vec![wanted.clone()];
            for &ordinal in
                table.primary_key.iter().take_while(|ordinal| is_read_back(table.columns[**ordinal].ty))
            {
                let ty = table.columns[ordinal].ty;
                read.push(null(ty));
                let sides = vec![
                    (self.column_expr(scope.ids[ordinal]), 0),
                    (call(&COLUMN_OF_KEY, read.clone(), ty), 0),
                ];
                implied.push(self.operator("=", sides, 0)?);
            }
        }
        Ok(implied)
    }

    /// Makes a client's cursor give `ctid` as a `tid`. Other results keep the key, which stays valid in any session.
    pub(crate) fn show_ctids(&mut self, query: &mut Query) {
        if self.shared.keys.ctids.is_empty() || self.shared.called.is_some() {
            return;
        }
        let available = query.root.columns();
        let mut exprs = Vec::new();
        for (output, field) in query.output.iter_mut().zip(&mut query.fields) {
            let is_shown =
                |ctid: &&Ctid| ctid.key == *output && ctid.row_table.is_none_or(|id| available.contains(&id));
            let Some(&Ctid { key, table, row_table, has_row_ids }) =
                self.shared.keys.ctids.iter().find(is_shown)
            else {
                continue;
            };
            let table = row_table.map_or_else(|| number_of(table), |id| self.column_expr(id));
            let args = vec![self.column_expr(key), table, Expr::bool(has_row_ids && row_table.is_none())];
            *output = self.column(TID);
            field.ty = TID;
            exprs.push((*output, call(&TID_OF_KEY, args, TID)));
        }
        if !exprs.is_empty() {
            let input = Box::new(std::mem::replace(&mut query.root, Logical::one_row()));
            query.root = Logical::Extend { input, exprs };
        }
    }
}

/// The key for `(block,offset)`. `None`: only the session knows it.
fn constant_key(text: &str, has_row_ids: bool) -> Result<Option<Vec<u8>>> {
    let number = tid_number(text).ok_or_else(|| {
        Error::new(
            SqlState::INVALID_TEXT_REPRESENTATION,
            format!("invalid input syntax for type tid: \"{text}\""),
        )
    })?;
    let mut key = Vec::new();
    match number {
        // Programs read a whole table as the range of all places.
        0 => {}
        _ if number >> 16 == i64::from(u32::MAX) => key.resize(limits::KEY_BYTES_MAX + 1, u8::MAX),
        _ if HANDED_OUT.contains(&number) => return Ok(None),
        _ if has_row_ids => encode::row_id_key(number, &mut key),
        _ => return Err(Error::unsupported("a place as ctid of a table with a primary key")),
    }
    Ok(Some(key))
}

/// Whether whatever can be read from a client's bytes as a key of this type is a value of it.
fn is_read_back(ty: SqlType) -> bool {
    use SqlType::{Bool, Bytea, Date, Int2, Int4, Int8, Text, Timestamp, Timestamptz, Uuid, Varchar};
    matches!(
        ty,
        Bool | Bytea | Date | Int2 | Int4 | Int8 | Text | Timestamp | Timestamptz | Uuid | Varchar(_)
    )
}

fn call(function: &'static Scalar, args: Vec<Expr>, ty: SqlType) -> Expr {
    Expr::Call { function, args, ty, position: 0 }
}
