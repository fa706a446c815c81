//! `FROM t TABLESAMPLE …`: a condition on the keys of the table's rows ([`orrery_expr::functions::sampling`]). `SYSTEM` takes rows one by one,
//! too, where PostgreSQL takes whole pages. `SYSTEM_ROWS` sorts them by a hash of their keys, and takes the first.

use crate::bind::expressions::expr::location;
use crate::bind::queries::from::FromBinder;
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::system_rows;
use orrery_expr::functions::{CastContext, sampling};
use orrery_parse::ast::{self, Sample, TableExpr};
use orrery_plan::logical::{ColumnId, Logical, LogicalKey};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::rc::Rc;

/// What the next table of FROM is sampled by.
pub(crate) struct SampledBy {
    size: Size,
    seed: Expr,
    /// The sample's place in the statement.
    place: Expr,
}

enum Size {
    Percentage(Expr),
    Rows { count: Expr, rank: ColumnId },
}

/// The rows of `root` that belong to the sample, if there is one; `key` is the column of their keys.
pub(crate) fn sample(root: Logical, by: Option<SampledBy>, key: Option<ColumnId>, table: Expr) -> Logical {
    let (Some(SampledBy { size, seed, place }), Some(key)) = (by, key) else { return root };
    let key = Expr::Column { id: key, ty: SqlType::Bytea };
    let input = Box::new(root);
    match size {
        Size::Percentage(share) => {
            let args = vec![key, table, share, seed, place];
            let is_sampled =
                Expr::Call { function: &sampling::IS_SAMPLED, args, ty: SqlType::Bool, position: 0 };
            Logical::Filter { input, predicates: vec![is_sampled] }
        }
        Size::Rows { count, rank } => {
            let args = vec![key, table, seed, place];
            let drawn = Expr::Call { function: &sampling::RANK, args, ty: SqlType::Float8, position: 0 };
            let input = Box::new(Logical::Extend { input, exprs: vec![(rank, drawn)] });
            let keys = vec![LogicalKey { column: rank, descending: false, nulls_first: false }];
            Logical::Limit {
                input: Box::new(Logical::Sort { input, keys }),
                limit: Some(count),
                offset: None,
            }
        }
    }
}

impl FromBinder<'_, '_> {
    /// Errors: 0A000 for what is no table; 42704, 2202H, 2202G.
    pub(crate) fn bind_sampled(&mut self, table: &TableExpr, sample: &Sample) -> Result<(Logical, Scope)> {
        let TableExpr::Table { name, alias, only } = table else {
            return Err(Error::internal("a sample of what is no table"));
        };
        let is_with = self.binder.ctes.iter().any(|cte| cte.definition.name.text == name.text);
        if is_with || self.binder.catalog.table(&self.binder.names().stored(&name.text)).is_none() {
            // An unknown name is told as such.
            self.bind_from_table(name, alias.as_ref(), *only, None)?;
            let message = "TABLESAMPLE clause can only be applied to tables and materialized views";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(name.at));
        }
        let Sample { method, args, seed } = sample;
        let counts_rows =
            method.text == system_rows::METHOD && self.binder.has_extension(system_rows::EXTENSION.name);
        if !counts_rows && !matches!(method.text.as_str(), "bernoulli" | "system") {
            let message = format!("tablesample method {} does not exist", method.text);
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(method.at));
        }
        let [size] = args.as_slice() else {
            let message =
                format!("tablesample method {} requires 1 argument, not {}", method.text, args.len());
            return Err(Error::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message).at(method.at));
        };
        let size = if counts_rows {
            if seed.is_some() {
                return Err(Error::unsupported("REPEATABLE with SYSTEM_ROWS").at(method.at));
            }
            let count = self.sample_argument(size, SqlType::Int8)?;
            Size::Rows {
                count: self.binder.call(&sampling::SIZE, vec![(count, 0)], method.at)?,
                rank: self.binder.column(SqlType::Float8),
            }
        } else {
            let share = self.sample_argument(size, SqlType::Float8)?;
            if let Expr::Literal { value, .. } = &share {
                sampling::percentage(value)?;
            }
            Size::Percentage(share)
        };
        let seed = match seed {
            Some(seed) => self.sample_argument(seed, SqlType::Float8)?,
            None => {
                let (function, ty) = (&sampling::STATEMENT_SEED, SqlType::Float8);
                Expr::Call { function, args: Vec::new(), ty, position: method.at }
            }
        };
        if let Expr::Literal { value, .. } = &seed {
            sampling::repeat_seed(value)?;
        }
        // Two samples of one table are different ones, unless they are to be repeated.
        let place = if sample.seed.is_some() { 0 } else { i64::from(method.at) };
        let place = Expr::Literal { value: Datum::Int8(place), ty: SqlType::Int8 };
        self.bind_from_table(name, alias.as_ref(), *only, Some(SampledBy { size, seed, place }))
    }

    fn sample_argument(&mut self, expr: &ast::Expr, ty: SqlType) -> Result<Expr> {
        let bound = self.binder.at_level(&mut Level::forbidding("TABLESAMPLE")).expr(&Rc::default(), expr);
        self.binder.coerce(bound?, ty, CastContext::Assignment, location(expr))
    }
}
