//! What functions take for one row, in nanoseconds beyond a comparison of integers. `bench/cliff_search.py --all` measures them, over short values.
//! The planner needs only their order of magnitude, so a family has one price.

use super::Scalar;
use crate::Expr;
use orrery_types::SqlType;

/// A routine that is not inlined runs in the interpreter.
const ROUTINE_NANOS: u32 = 2000;
/// A cast to or from a text prints or parses the value.
const TEXT_CAST_NANOS: u32 = 60;

impl Expr {
    /// The price of its calls and casts. Those without columns are free, because a batch computes them once.
    pub fn price_nanos(&self) -> u32 {
        let mut sum = 0_u32;
        self.any(&mut |expr| {
            sum = sum.saturating_add(match expr {
                Expr::Call { function, args, .. } if args.iter().any(Expr::has_columns) => match args[0] {
                    Expr::Callee(_) => ROUTINE_NANOS,
                    _ => function.price_nanos(),
                },
                Expr::Cast { input, ty, .. }
                    if is_text(input.ty()) != is_text(*ty) && input.has_columns() =>
                {
                    TEXT_CAST_NANOS
                }
                _ => 0,
            });
            false
        });
        sum
    }
}

impl Scalar {
    pub fn price_nanos(&self) -> u32 {
        let is_family = |prefixes: &[&str]| prefixes.iter().any(|prefix| self.name.starts_with(prefix));
        match self.name {
            "crypt" => 1_000_000,
            _ if is_family(&["pgp_"]) => 100_000,
            "ts_headline"
            | "to_tsvector"
            | "to_tsquery"
            | "plainto_tsquery"
            | "phraseto_tsquery"
            | "websearch_to_tsquery" => 2000,
            "similarity" | "word_similarity" | "strict_word_similarity" | "levenshtein" => 2000,
            "%" | "<%" | "%>" | "<<%" | "%>>" | "<->" if self.args.first().is_some_and(|ty| is_text(*ty)) => {
                2000
            }
            _ if is_family(&["jsonb_path_", "ts_rank", "xpath"]) => 1000,
            _ if is_family(&["to_", "format", "sha", "md5", "digest", "regexp_"]) => 400,
            "~" | "~*" | "!~" | "!~*" | "~~*" | "!~~*" => 120,
            "~~" | "!~~" => 30,
            _ => self.args.iter().map(|ty| self.price_by_argument(*ty)).max().unwrap_or(0),
        }
    }

    /// Most functions take as long as reading their arguments does.
    fn price_by_argument(&self, ty: SqlType) -> u32 {
        match ty {
            SqlType::Json => 1500,
            SqlType::Jsonb | SqlType::Array(_) | SqlType::TextBacked(_) => 300,
            _ if self.comparison().is_some() => 0,
            SqlType::Interval | SqlType::Timestamptz => 80,
            _ if is_text(ty) => 80,
            _ => 0,
        }
    }
}

fn is_text(ty: SqlType) -> bool {
    matches!(ty, SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_))
}
