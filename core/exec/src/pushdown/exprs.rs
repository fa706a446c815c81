//! Expressions in a form that another node can evaluate without the session or the catalog.

use orrery_base::stored;
use orrery_expr::functions::quantified::quantified;
use orrery_expr::functions::{EvalContext, Scalar, Volatility, scalars};
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

/// A shard's task may have a smaller stack than a statement.
const DEPTH_MAX: usize = 32;
const COMPARISONS: [&str; 6] = ["=", "<>", "<", "<=", ">", ">="];

pub(super) struct Portable {
    kind: Kind,
    ty: SqlType,
    args: Vec<Portable>,
}

stored!(Portable { kind, ty, args });

enum Kind {
    Literal { value: Datum },
    Column { id: usize },
    Call { name: String, signature: Vec<SqlType> },
    Cast { explicit: bool },
    And {},
    Or {},
    Not {},
    IsNull {},
    IsNotDistinct {},
    Case {},
    Coalesce {},
    InList { list: Vec<Datum> },
}

stored!(enum Kind {
    1 = Literal { value }, 2 = Column { id }, 3 = Call { name, signature }, 4 = Cast { explicit }, 5 = And {}, 6 = Or {}, 7 = Not {}, 8 = IsNull {},
    9 = IsNotDistinct {}, 10 = Case {}, 11 = Coalesce {}, 12 = InList { list },
});

impl Portable {
    /// Parts without columns, such as parameters and `now()`, are evaluated here.
    pub fn of(expr: &Expr, context: &EvalContext<'_>) -> Option<Portable> {
        let is_plain = crate::scan::is_pure(expr) && !expr.any(&mut |it| matches!(it, Expr::Subquery { .. }));
        is_plain.then(|| Portable::within(DEPTH_MAX, expr, context))?
    }

    fn within(depth: usize, expr: &Expr, context: &EvalContext<'_>) -> Option<Portable> {
        let (kind, args): (Kind, Vec<&Expr>) = match expr {
            _ if expr
                .any(&mut |it| matches!(it, Expr::Param { index, .. } if *index >= context.params.len())) =>
            {
                return None;
            }
            _ if !expr.has_columns() => {
                (Kind::Literal { value: eval::constant(expr, context).ok()? }, Vec::new())
            }
            Expr::Column { id, .. } => (Kind::Column { id: *id }, Vec::new()),
            Expr::Call { function, args, .. } if is_portable(function, args, context.format) => (
                Kind::Call { name: function.name.to_owned(), signature: function.args.to_vec() },
                args.iter().collect(),
            ),
            Expr::Cast { input, ty, explicit, .. } if is_plain_cast(input.ty(), *ty) => {
                (Kind::Cast { explicit: *explicit }, vec![input])
            }
            Expr::And(args) => (Kind::And {}, args.iter().collect()),
            Expr::Or(args) => (Kind::Or {}, args.iter().collect()),
            Expr::Not(input) => (Kind::Not {}, vec![input]),
            Expr::IsNull(input) => (Kind::IsNull {}, vec![input]),
            Expr::IsNotDistinct(left, right) => (Kind::IsNotDistinct {}, vec![left, right]),
            Expr::Case { branches, otherwise, .. } => (
                Kind::Case {},
                std::iter::once(&**otherwise).chain(branches.iter().flat_map(|it| [&it.0, &it.1])).collect(),
            ),
            Expr::Coalesce { args, .. } => (Kind::Coalesce {}, args.iter().collect()),
            Expr::InList { input, list } => (Kind::InList { list: list.clone() }, vec![input]),
            _ => return None,
        };
        let args = args
            .into_iter()
            .map(|it| Portable::within(depth.checked_sub(1)?, it, context))
            .collect::<Option<_>>()?;
        Some(Portable { kind, ty: expr.ty(), args })
    }

    pub fn into_exprs(all: impl IntoIterator<Item = Portable>) -> Option<Vec<Expr>> {
        all.into_iter().map(Portable::into_expr).collect()
    }

    fn into_expr(self) -> Option<Expr> {
        let (ty, mut args) = (self.ty, Portable::into_exprs(self.args)?.into_iter());
        Some(match self.kind {
            Kind::Literal { value } => Expr::Literal { value, ty },
            Kind::Column { id } => Expr::Column { id, ty },
            Kind::Call { name, signature } => {
                Expr::Call { function: find(&name, &signature)?, args: args.collect(), ty, position: 0 }
            }
            Kind::Cast { explicit } => Expr::Cast { input: args.next()?.into(), ty, explicit, position: 0 },
            Kind::And {} => Expr::And(args.collect()),
            Kind::Or {} => Expr::Or(args.collect()),
            Kind::Not {} => Expr::Not(args.next()?.into()),
            Kind::IsNull {} => Expr::IsNull(args.next()?.into()),
            Kind::IsNotDistinct {} => Expr::IsNotDistinct(args.next()?.into(), args.next()?.into()),
            Kind::Case {} => Expr::Case {
                otherwise: args.next()?.into(),
                branches: std::iter::from_fn(|| args.next().zip(args.next())).collect(),
                ty,
            },
            Kind::Coalesce {} => Expr::Coalesce { args: args.collect(), ty },
            Kind::InList { list } => Expr::InList { input: args.next()?.into(), list },
        })
    }
}

fn quantifiers() -> impl Iterator<Item = &'static Scalar> {
    COMPARISONS.into_iter().flat_map(|it| [quantified(it, false), quantified(it, true)]).flatten()
}

fn find(name: &str, signature: &[SqlType]) -> Option<&'static Scalar> {
    scalars(name).iter().copied().chain(quantifiers()).find(|it| it.name == name && it.args == signature)
}

/// Shards have the default settings, and even immutable functions may print or parse values.
fn is_portable(function: &'static Scalar, args: &[Expr], format: FormatSettings) -> bool {
    let ignores_settings = match function.name {
        "+" | "-" | "*" | "/" | "%" | "abs" | "round" => args.iter().all(|it| it.ty().is_numeric()),
        "~~" | "!~~" | "~~*" | "!~~*" | "~" | "~*" | "lower" | "upper" | "length" | "->" | "->>" | "@>"
        | "?" => true,
        name if COMPARISONS.contains(&name) => function.args.first() == function.args.last(),
        _ => quantifiers().any(|it| std::ptr::eq(it, function)),
    };
    function.volatility == Volatility::Immutable
        && find(function.name, function.args).is_some_and(|it| std::ptr::eq(it, function))
        && (ignores_settings || FormatSettings { now: None, ..format } == FormatSettings::default())
}

fn is_plain_cast(from: SqlType, to: SqlType) -> bool {
    let is_text = |ty| matches!(ty, SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_));
    (from.is_numeric() || is_text(from)) && to.is_numeric()
        || is_text(from) && is_text(to)
        || (from, to) == (SqlType::Date, SqlType::Timestamp)
}
