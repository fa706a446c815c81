//! Row values whose fields have collations. Such a row is compared as the row of its fields' keys.

use super::enums::order_of_row;
use super::logical_types::row_fields;
use crate::bind::binder::Binder;
use crate::system::collations::rules;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_expr::functions::Aggregate;
use orrery_expr::functions::enums::RANK;
use orrery_expr::functions::extensions::time_series::{FIRST, LAST};
use orrery_types::datum::Datum;
use orrery_types::{Collation, LogicalType, SqlType};

/// What keys are needed for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyUse {
    Order,
    Equality,
}

/// The languages of a row's fields, as [`RANK`] takes them.
pub(super) struct FieldLanguages(Datum);

impl FieldLanguages {
    /// What is compared in place of a row, or of an array of rows.
    pub(super) fn key(&self, row: Expr) -> Expr {
        let FieldLanguages(languages) = self;
        let languages = Expr::Literal { ty: languages.natural_type(), value: languages.clone() };
        Expr::Call { function: &RANK, ty: row.ty(), args: vec![row, languages], position: 0 }
    }
}

impl Binder<'_> {
    /// The languages of rows that are compared with each other. `None`: they are no rows, or their bytes will do.
    pub(super) fn field_languages<'e>(
        &self,
        rows: impl IntoIterator<Item = &'e Expr>,
        purpose: KeyUse,
    ) -> Result<Option<FieldLanguages>> {
        for row in rows {
            let is_key = matches!(row, Expr::Call { function, .. } if std::ptr::eq(*function, &RANK));
            if is_key || !matches!(row.ty().element().unwrap_or(row.ty()), SqlType::Record(_)) {
                return Ok(None);
            }
            let languages = self.languages_in(&self.logical_type(row), purpose)?;
            if !languages.is_null() {
                return Ok(Some(FieldLanguages(languages)));
            }
        }
        Ok(None)
    }

    /// The aggregate that computes `min` or `max` from each row and its key. `None`: the call is another, or needs no keys.
    pub(super) fn extreme_of_rows(&self, name: &str, value: &Expr) -> Result<Option<&'static Aggregate>> {
        let function = match name {
            "min" => &FIRST,
            "max" => &LAST,
            _ => return Ok(None),
        };
        let needs_keys = matches!(value.ty(), SqlType::Record(_))
            || self.field_languages([value], KeyUse::Order)?.is_some();
        Ok(needs_keys.then_some(function))
    }

    fn languages_in(&self, value: &LogicalType, purpose: KeyUse) -> Result<Datum> {
        Ok(match value.ty.element().unwrap_or(value.ty) {
            SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_) => {
                let rules = match &value.collation {
                    Collation::Named(name) => rules(self.catalog, name)?,
                    Collation::Default | Collation::Indeterminate => self.catalog.locale.rules.clone(),
                };
                match rules.language {
                    Some(tag) if rules.is_nondeterministic => tag.into_bytes().into(),
                    Some(tag) if purpose == KeyUse::Order => Datum::Text(tag.into()),
                    _ => Datum::Null,
                }
            }
            SqlType::Record(id) => {
                let known = value.fields.known().map(|list| {
                    list.fields.iter().map(|(name, field)| (name.to_string(), field.clone())).collect()
                });
                let fields = known.or_else(|| row_fields(self.catalog, id)).unwrap_or_default();
                order_of_row(
                    fields
                        .iter()
                        .map(|(_, field)| self.languages_in(field, purpose))
                        .collect::<Result<_>>()?,
                )
            }
            _ => Datum::Null,
        })
    }
}
