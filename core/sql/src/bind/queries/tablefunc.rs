//! `crosstab` and `connectby` in FROM. They give each row as an array of texts, which the column definition list turns into columns.

use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::Call;
use crate::bind::queries::from_functions::Columns;
use crate::bind::queries::record::needs_definitions;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::tablefunc::type_family;
use orrery_expr::functions::{CastContext, arrays};
use orrery_parse::ast::{Name, TypeName};
use orrery_plan::logical::Logical;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;

/// The last parameter of such a function, through which it learns the types of the defined columns.
const TYPES_PARAMETER: &str = "column_types";

impl Call {
    pub(crate) fn gives_texts_of_columns(&self) -> bool {
        crate::system::is_written(self.function.id)
            && self
                .function
                .parameters
                .last()
                .is_some_and(|last| last.name.as_deref() == Some(TYPES_PARAMETER))
    }
}

impl Binder<'_> {
    /// Errors: 42601 without a column definition list.
    pub(crate) fn columns_of_texts(
        &mut self,
        call: &Call,
        definitions: &[(Name, TypeName)],
    ) -> Result<(Logical, Columns)> {
        let at = call.at;
        if definitions.is_empty() {
            return Err(needs_definitions(at));
        }
        let types: Vec<SqlType> =
            definitions.iter().map(|(_, ty)| Ok(self.names().meant(ty)?.ty)).collect::<Result<_>>()?;
        let families = types.iter().map(|ty| Datum::Text(type_family(*ty).into())).collect();
        let mut args = call.args.clone();
        args.pop();
        args.push(Expr::Literal {
            value: Datum::Array(ArrayValue::of(SqlType::Text, families).into()),
            ty: call.result,
        });
        let (root, given) = self.routine_rows(call, args)?;
        let [(_, texts, _)] = given[..] else {
            return Err(Error::internal("a row of texts in several columns"));
        };
        let mut exprs = Vec::new();
        let mut columns = Columns::new();
        for (((name, _), ty), number) in definitions.iter().zip(types).zip(1..) {
            let args = vec![
                self.column_expr(texts),
                Expr::Literal { value: Datum::Int4(number), ty: SqlType::Int4 },
            ];
            let text = Expr::Call { function: &arrays::ELEMENT, args, ty: SqlType::Text, position: at };
            // One explicit cast would cut a text that is too long for the column.
            let value = self.coerce(text, ty.base_of_value(), CastContext::Explicit, 0)?;
            let value = self.coerce(value, ty, CastContext::Assignment, 0)?;
            let id = self.column_of(&value);
            columns.push((name.text.clone(), id, value.ty()));
            exprs.push((id, value));
        }
        Ok((Logical::Extend { input: Box::new(root), exprs }, columns))
    }
}
