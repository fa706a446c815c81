//! Aggregates and window functions.

use crate::dialect::collation::Collation;
use crate::dialect::convert::mismatch;
use crate::dialect::relation::is_same_name;
use crate::dialect::value::{Class, Value};
use crate::dialect::{Translator, refusal, refuse_if};
use orrery_base::Result;
use sqlparser::ast::{self, Expr, FunctionArgumentClause, NamedWindowExpr, WindowFrameBound, WindowType};

pub(super) fn is_aggregate(name: &str) -> bool {
    "count sum avg min max group_concat bit_and bit_or bit_xor std stddev stddev_pop stddev_samp variance var_pop var_samp any_value \
     json_arrayagg"
        .split(' ')
        .any(|aggregate| aggregate == name)
}

/// A call whose arguments are translated.
struct Call<'c> {
    name: &'c str,
    arguments: &'c [Value],
    is_distinct: bool,
    /// ` OVER (…)`, or nothing.
    over: Value,
}

impl Translator<'_> {
    pub(super) fn aggregate(
        &mut self,
        name: &str,
        exprs: &[&Expr],
        list: &ast::FunctionArgumentList,
        over: Option<&WindowType>,
    ) -> Result<Value> {
        // The arguments of an aggregate see the rows before they are grouped.
        let scope = self.scope();
        scope.has_aggregates |= over.is_none();
        let prefers_items = std::mem::replace(&mut scope.prefers_items, false);
        let groups = if over.is_none() { std::mem::take(&mut scope.groups) } else { scope.groups.clone() };
        let arguments = self.expressions(exprs.iter().copied())?;
        let over = Value::new(over.map_or(Ok(String::new()), |window| self.window(window))?, Class::Other);
        let is_distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
        let call = Call { name, arguments: &arguments, is_distinct, over };
        let value = match name {
            "group_concat" => self.group_concat(&call, &list.clauses),
            _ => refuse_if(!list.clauses.is_empty(), "a clause among these arguments")
                .and_then(|()| self.summary(&call)),
        };
        let scope = self.scope();
        (scope.prefers_items, scope.groups) = (prefers_items, groups);
        value
    }

    fn summary(&self, call: &Call<'_>) -> Result<Value> {
        let distinct = if call.is_distinct { "DISTINCT " } else { "" };
        let apply = |function: &str, argument: &Value, class| {
            Value::of(&format!("{function}({distinct}#0)#1"), class, &[argument, &call.over])
        };
        let sum = |value: &Value| match self.number(value)? {
            number if number.class.is_integer() => {
                apply("sum", &number, number.class)?.map("#0::numeric", Class::decimal(0))
            }
            number => apply("sum", &number, number.class),
        };
        match (call.name, call.arguments) {
            ("count", []) => call.over.map("count(*)#0", Class::Integer),
            ("count", [value]) if call.is_distinct => apply("count", &self.key(value)?, Class::Integer),
            ("count", [_, _, ..]) if call.is_distinct => {
                let keys = call.arguments.iter().map(|value| self.key(value)).collect::<Result<Vec<_>>>()?;
                // A row with a NULL in it is not counted.
                let template = "count(DISTINCT ROW(#0)) FILTER (WHERE num_nulls(#0) = 0)#1";
                Value::of(template, Class::Integer, &[&Value::list(&keys, ", "), &call.over])
            }
            ("count", [value]) => apply("count", value, Class::Integer),
            ("sum", [value]) => sum(value),
            ("avg", [value]) => {
                let count = apply("count", &self.number(value)?, Class::Integer)?
                    .map("nullif(#0, 0)", Class::Integer)?;
                self.quotient(&sum(value)?, &count)
            }
            ("min" | "max", [value]) => {
                let key = match value.class {
                    Class::Enum { .. } => self.key(&self.text(value)?)?,
                    Class::Text(_) | Class::Null => self.key(value)?,
                    Class::Truth | Class::Bits => self.number(value)?,
                    Class::Json => return Err(mismatch(value.class, "something to sort")),
                    _ => value.clone(),
                };
                Value::of(&format!("{}(#0)#1", call.name), key.class, &[&key, &call.over])
            }
            ("any_value" | "first_value" | "last_value", [value]) => {
                let value = self.unified(std::slice::from_ref(value))?.remove(0);
                apply(call.name, &value, value.class)
            }
            ("bit_and" | "bit_or" | "bit_xor", [value]) => {
                let empty = if call.name == "bit_and" { "coalesce(#0, -1)" } else { "coalesce(#0, 0)" };
                apply(call.name, &self.integer(value)?, Class::Bits)?.map(empty, Class::Bits)
            }
            ("std" | "stddev", [value]) => apply("stddev_pop", &self.double(value)?, Class::Double),
            ("variance", [value]) => apply("var_pop", &self.double(value)?, Class::Double),
            ("stddev_pop" | "stddev_samp" | "var_pop" | "var_samp", [value]) => {
                apply(call.name, &self.double(value)?, Class::Double)
            }
            ("json_arrayagg", [value]) => apply("jsonb_agg", &self.json(value)?, Class::Json),
            ("row_number" | "rank" | "dense_rank", []) => {
                call.over.map(&format!("{}()#0", call.name), Class::Integer)
            }
            ("percent_rank" | "cume_dist", []) => call.over.map(&format!("{}()#0", call.name), Class::Double),
            ("ntile", [count]) => {
                apply("ntile", &self.integer(count)?.map("#0::int", Class::Integer)?, Class::Integer)
            }
            ("lag" | "lead", [value, rest @ ..]) if rest.len() <= 2 => {
                let values =
                    self.unified(&[value.clone(), rest.get(1).cloned().unwrap_or_else(Value::null)])?;
                let offset = rest.first().map_or(Ok(Value::integer(1)), |offset| self.integer(offset))?;
                Value::of(
                    &format!("{}(#0, #1::int, #2)#3", call.name),
                    values[0].class,
                    &[&values[0], &offset, &values[1], &call.over],
                )
            }
            _ => Err(refusal(&format!("this call of {}", call.name))),
        }
    }

    fn group_concat(&mut self, call: &Call<'_>, clauses: &[FunctionArgumentClause]) -> Result<Value> {
        let (mut separator, mut keys) = (Value::text(","), &[][..]);
        for clause in clauses {
            match clause {
                FunctionArgumentClause::Separator(text) => separator = self.constant(&text.value)?,
                FunctionArgumentClause::OrderBy(own) => keys = own,
                _ => return Err(refusal(clause)),
            }
        }
        refuse_if(!call.over.sql.is_empty(), "GROUP_CONCAT over a window")?;
        let text = self.named_call("concat", call.arguments)?;
        refuse_if(text.class == Class::Bytes, "GROUP_CONCAT of binary strings")?;
        let class = Class::Text(Collation::of(call.arguments));
        if !call.is_distinct {
            let order = Value::new(self.order(keys)?, Class::Other);
            return Value::of("string_agg(#0, #1#2)", class, &[&text, &separator, &order]);
        }
        // Duplicates are found among the values, and not among their texts, so the values are gathered first.
        let ([value], [] | [_]) = (call.arguments, keys) else {
            return Err(refusal("this GROUP_CONCAT with DISTINCT"));
        };
        let sorted = self.expressions(keys.iter().map(|key| &key.expr))?;
        refuse_if(
            sorted.iter().any(|key| key.sql != value.sql),
            "GROUP_CONCAT with DISTINCT in the order of something else",
        )?;
        let direction = if keys.iter().any(|key| key.options.sort == Some(ast::OrderBySort::Desc)) {
            " DESC"
        } else {
            ""
        };
        let value = self.shown(value)?;
        let member = Value::new("member", value.class);
        let template = format!(
            "SELECT string_agg(#2, #3 ORDER BY member{direction}) FROM (SELECT DISTINCT #1 FROM unnest(array_agg(#0)) AS gathered(member)) AS members(member)"
        );
        refuse_if(!value.sql.contains('.'), "GROUP_CONCAT with DISTINCT of a constant")?;
        Value::of(&template, class, &[&value, &self.key(&member)?, &self.text(&member)?, &separator])
    }

    fn window(&mut self, window: &WindowType) -> Result<String> {
        let specification = match window {
            WindowType::WindowSpec(specification) => specification.clone(),
            WindowType::NamedWindow(name) => {
                let mut definitions = self.scope().windows.iter();
                match definitions
                    .find(|ast::NamedWindowDefinition(own, _)| is_same_name(&own.value, &name.value))
                {
                    Some(ast::NamedWindowDefinition(_, NamedWindowExpr::WindowSpec(specification))) => {
                        specification.clone()
                    }
                    _ => return Err(refusal(&format!("the window {name}"))),
                }
            }
        };
        refuse_if(specification.window_name.is_some(), "a window that builds on another")?;
        let partition = self
            .expressions(&specification.partition_by)?
            .iter()
            .map(|value| self.key(value))
            .collect::<Result<Vec<_>>>()?;
        let mut sql = if partition.is_empty() {
            String::new()
        } else {
            format!("PARTITION BY {}", Value::list(&partition, ", ").sql)
        };
        sql += &self.order(&specification.order_by)?;
        if let Some(frame) = &specification.window_frame {
            let end = frame.end_bound.as_ref().unwrap_or(&WindowFrameBound::CurrentRow);
            sql += &format!(
                " {} BETWEEN {} AND {}",
                frame.units,
                self.bound(&frame.start_bound)?,
                self.bound(end)?
            );
        }
        Ok(format!(" OVER ({sql})"))
    }

    fn bound(&mut self, bound: &WindowFrameBound) -> Result<String> {
        match bound {
            WindowFrameBound::Preceding(Some(count)) => Ok(self.row_count("", Some(count))? + " PRECEDING"),
            WindowFrameBound::Following(Some(count)) => Ok(self.row_count("", Some(count))? + " FOLLOWING"),
            WindowFrameBound::CurrentRow
            | WindowFrameBound::Preceding(None)
            | WindowFrameBound::Following(None) => Ok(bound.to_string()),
        }
    }
}
