//! Prints the bounds of a scan as the conjuncts of an `Index Cond`.

use orrery_expr::Expr;
use orrery_plan::{KeyBounds, KeyMatch, PatternKind, SearchCondition};
use orrery_types::SqlType;

use super::expression::print;

/// `names` and `types` are those of the key's columns.
pub(super) fn conditions(bounds: &KeyBounds, names: &[String], types: &[SqlType]) -> Vec<String> {
    let value = |expr: &Expr| print(expr, &[]);
    let (mut texts, mut at) = (Vec::new(), 0);
    for part in &bounds.equal {
        let name = row(&names[at..at + part.width()]);
        texts.push(match part {
            KeyMatch::Value(one) => format!("({name} = {})", value(one)),
            KeyMatch::Null => format!("({name} IS NULL)"),
            KeyMatch::Array(array) => format!("({name} = ANY ({}))", value(array)),
            KeyMatch::Constants(list) => {
                let input = Box::new(Expr::Column { id: at, ty: types[at] });
                print(&Expr::InList { input, list: list.to_vec() }, names)
            }
            KeyMatch::Rows(rows) => {
                let rows: Vec<_> =
                    rows.iter().map(|it| row(&it.iter().map(value).collect::<Vec<_>>())).collect();
                format!("({name} = ANY (ARRAY[{}]))", rows.join(", "))
            }
        });
        at += part.width();
    }
    for (end, sign) in [(&bounds.lower, '>'), (&bounds.upper, '<')] {
        let Some(end) = end else { continue };
        let values: Vec<_> = [&end.value].into_iter().chain(&end.tail).map(value).collect();
        let or_equal = if end.inclusive { "=" } else { "" };
        texts.push(format!("({} {sign}{or_equal} {})", row(&names[at..at + values.len()]), row(&values)));
    }
    if let Some((kind, pattern)) = &bounds.pattern {
        let operator = match kind {
            PatternKind::Like => "~~",
            PatternKind::Regex => "~",
            PatternKind::Prefix => "^@",
        };
        texts.push(format!("({} {operator} {})", names[at], value(pattern)));
    }
    for search in &bounds.searches {
        let place = search.place;
        match &search.condition {
            SearchCondition::Operator { operator, value: operand } => {
                texts.push(format!("({} {operator} {})", names[place], value(operand)))
            }
            SearchCondition::Bounds(own) => texts.extend(conditions(own, &names[place..], &types[place..])),
        }
    }
    if bounds.not_null {
        texts.push(format!("({} IS NOT NULL)", names[at]));
    }
    texts
}

fn row(parts: &[String]) -> String {
    if let [one] = parts { one.clone() } else { format!("ROW({})", parts.join(", ")) }
}
