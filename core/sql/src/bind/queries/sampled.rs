//! `FROM t TABLESAMPLE …`: a condition on the keys of the table's rows ([`orrery_expr::functions::sampling`]). `SYSTEM` takes rows one by one,
//! too, where PostgreSQL takes whole pages.

use crate::bind::expressions::expr::location;
use crate::bind::queries::from::FromBinder;
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, sampling};
use orrery_parse::ast::{self, Sample, TableExpr};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::rc::Rc;

/// What the next table of FROM is sampled by: percentage, seed, place in the statement.
pub(crate) struct SampledBy([Expr; 3]);

/// The rows of `root` that belong to the sample, if there is one; `key` is the column of their keys.
pub(crate) fn sample(root: Logical, by: Option<SampledBy>, key: Option<ColumnId>, table: Expr) -> Logical {
    let (Some(SampledBy(by)), Some(key)) = (by, key) else { return root };
    let key = Expr::Column { id: key, ty: SqlType::Bytea };
    let args = [key, table].into_iter().chain(by).collect();
    let is_sampled = Expr::Call { function: &sampling::IS_SAMPLED, args, ty: SqlType::Bool, position: 0 };
    Logical::Filter { input: Box::new(root), predicates: vec![is_sampled] }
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
        if !matches!(method.text.as_str(), "bernoulli" | "system") {
            let message = format!("tablesample method {} does not exist", method.text);
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(method.at));
        }
        let [share] = args.as_slice() else {
            let message =
                format!("tablesample method {} requires 1 argument, not {}", method.text, args.len());
            return Err(Error::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message).at(method.at));
        };
        let share = self.sample_argument(share)?;
        if let Expr::Literal { value, .. } = &share {
            sampling::percentage(value)?;
        }
        let seed = match seed {
            Some(seed) => self.sample_argument(seed)?,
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
        self.bind_from_table(name, alias.as_ref(), *only, Some(SampledBy([share, seed, place])))
    }

    fn sample_argument(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let bound = self.binder.at_level(&mut Level::forbidding("TABLESAMPLE")).expr(&Rc::default(), expr);
        self.binder.coerce(bound?, SqlType::Float8, CastContext::Assignment, location(expr))
    }
}
