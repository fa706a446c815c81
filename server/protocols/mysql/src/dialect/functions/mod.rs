//! MySQL's functions.

mod aggregates;
mod json;
mod numbers;
mod texts;
pub(super) mod time;

use super::from::lookup;
use super::relation::unknown_column;
use super::value::{Class, Origin, Value};
use super::{Translator, refusal, refuse_if};
use orrery_base::{Error, Result, SqlState};
use sqlparser::ast::{
    self, BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, TrimWhereField,
};

/// A negative time has no end. Otherwise it tries twenty times a second, since a lock's own timeout would be an error.
const GET_LOCK: &str = "CASE WHEN #1 < 0 THEN length(pg_advisory_lock(#0)::text) + 1 ELSE \
    (WITH RECURSIVE attempts(number, has_lock) AS (SELECT 0, pg_try_advisory_lock(#0) UNION ALL \
    SELECT number + 1, CASE WHEN pg_sleep(0.05)::text = '' THEN pg_try_advisory_lock(#0) END FROM attempts \
    WHERE NOT has_lock AND number < #1 * 20) SELECT bool_or(has_lock)::int FROM attempts) END";
/// It gives 0 for another session's lock, and NULL for one that nobody holds.
const RELEASE_LOCK: &str = "CASE WHEN pg_advisory_unlock(#0) THEN 1 \
    WHEN pg_try_advisory_lock(#0) THEN nullif(pg_advisory_unlock(#0)::int, 1) ELSE 0 END";

/// What an argument is converted to.
#[derive(Clone, Copy)]
enum Takes {
    Text,
    Bytes,
    /// An `integer`.
    Count,
    Double,
    Timestamp,
    Time,
}

/// A function that is one template for [`Value::of`].
struct Plain {
    /// Its synonyms, with spaces between them.
    names: &'static str,
    takes: &'static [Takes],
    template: &'static str,
    /// A text has the collation of the arguments.
    gives: Class,
}

const fn plain(names: &'static str, takes: &'static [Takes], template: &'static str, gives: Class) -> Plain {
    Plain { names, takes, template, gives }
}

impl Translator<'_> {
    pub(super) fn call(&mut self, function: &ast::Function) -> Result<Value> {
        let has_foreign_clause = function.filter.is_some()
            || !function.within_group.is_empty()
            || function.null_treatment.is_some();
        if has_foreign_clause || function.parameters != FunctionArguments::None {
            return Err(refusal(function));
        }
        let name = function.name.to_string().to_ascii_lowercase();
        let list = match &function.args {
            FunctionArguments::List(list) => list,
            FunctionArguments::None => return self.named_call(&name, &[]),
            FunctionArguments::Subquery(_) => return Err(refusal(function)),
        };
        let mut exprs = Vec::new();
        for argument in &list.args {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => exprs.push(expr),
                FunctionArg::Unnamed(FunctionArgExpr::Wildcard) if name == "count" => {}
                _ => return Err(refusal(function)),
            }
        }
        if function.over.is_some() || aggregates::is_aggregate(&name) {
            return self.aggregate(&name, &exprs, list, function.over.as_ref());
        }
        refuse_if(
            list.duplicate_treatment.is_some() || !list.clauses.is_empty(),
            "a clause among these arguments",
        )?;
        match (name.as_str(), exprs.as_slice()) {
            ("values", [Expr::Identifier(column)]) => {
                let proposed = self.scopes.iter().rev().find(|scope| !scope.proposed.is_empty());
                let value = lookup(proposed.map_or(&[], |scope| &scope.proposed), &column.value)?;
                value.cloned().ok_or_else(|| unknown_column(&column.value))
            }
            ("date_add" | "adddate" | "date_sub" | "subdate", [date, Expr::Interval(interval)]) => {
                let date = self.expression(date)?;
                self.shifted(&date, if name.contains("add") { "+" } else { "-" }, interval)
            }
            ("timestampdiff", [Expr::Identifier(unit), from, to]) => {
                let moments = self.expressions([*from, to])?;
                self.difference(&unit.value, &moments[0], &moments[1])
            }
            _ => self.expressions(exprs).and_then(|arguments| self.named_call(&name, &arguments)),
        }
    }

    /// A function that the parser knows by its keywords, such as `TRIM(LEADING 'x' FROM name)`.
    pub(super) fn call_with_keywords(&mut self, call: &Expr) -> Result<Value> {
        let no_field = ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime);
        let (name, exprs): (String, Vec<&Expr>) = match call {
            Expr::Substring { expr, substring_from: Some(start), substring_for, .. } => {
                ("mid".into(), [expr, start].into_iter().chain(substring_for).map(Box::as_ref).collect())
            }
            Expr::Position { expr, r#in } => ("locate".into(), vec![expr, r#in]),
            Expr::Extract { field, expr, .. } => (field.to_string().to_ascii_lowercase(), vec![expr]),
            Expr::Ceil { expr, field } if *field == no_field => ("ceiling".into(), vec![expr]),
            Expr::Floor { expr, field } if *field == no_field => ("floor".into(), vec![expr]),
            Expr::Trim { trim_where, trim_what, expr, trim_characters: None } => {
                let values = self.expressions([expr].into_iter().chain(trim_what).map(Box::as_ref))?;
                let padding = values
                    .get(1)
                    .map_or(Some(" "), Value::constant)
                    .filter(|padding| padding.chars().count() == 1);
                let padding =
                    Value::text(padding.ok_or_else(|| refusal("TRIM of anything but one given character"))?);
                let template = match trim_where {
                    Some(TrimWhereField::Leading) => "ltrim(#0, #1)",
                    Some(TrimWhereField::Trailing) => "rtrim(#0, #1)",
                    Some(TrimWhereField::Both) | None => "btrim(#0, #1)",
                };
                let text = self.characters(&values[0])?;
                return Value::of(template, text.class, &[&text, &padding]);
            }
            _ => return Err(refusal(call)),
        };
        self.expressions(exprs).and_then(|arguments| self.named_call(&name, &arguments))
    }

    /// `None` if the word is no such function.
    pub(super) fn call_without_parentheses(&self, word: &str) -> Option<Result<Value>> {
        let name = word.to_ascii_lowercase();
        matches!(name.as_str(), "current_user" | "utc_timestamp" | "utc_date")
            .then(|| self.named_call(&name, &[]))
    }

    pub(super) fn named_call(&self, name: &str, arguments: &[Value]) -> Result<Value> {
        let mut all = [texts::PLAIN, numbers::PLAIN, time::PLAIN].into_iter().flatten();
        let is_meant = |plain: &&Plain| {
            plain.takes.len() == arguments.len() && plain.names.split(' ').any(|own| own == name)
        };
        if let Some(plain) = all.find(is_meant) {
            return self.plain_call(plain, arguments);
        }
        let families =
            [Self::control, Self::of_session, Self::of_texts, Self::of_numbers, Self::of_time, Self::of_json];
        for family in families {
            if let Some(value) = family(self, name, arguments)? {
                return Ok(value);
            }
        }
        let message =
            format!("in MySQL's dialect, there is no function {name} with {} arguments", arguments.len());
        Err(Error::new(SqlState::UNDEFINED_FUNCTION, message))
    }

    fn plain_call(&self, plain: &Plain, arguments: &[Value]) -> Result<Value> {
        let converted = plain.takes.iter().zip(arguments).map(|(takes, argument)| match takes {
            Takes::Text => self.characters(argument),
            Takes::Bytes => self.bytes(argument),
            Takes::Count => self.integer(argument)?.map("#0::int", Class::Integer),
            Takes::Double => self.double(argument),
            Takes::Timestamp => self.timestamp(argument),
            Takes::Time => self.time(argument),
        });
        let converted = converted.collect::<Result<Vec<_>>>()?;
        let texts =
            converted.iter().filter(|value| value.class.is_text()).map(|value| value.class.collation());
        let class = if plain.gives == Class::TEXT {
            texts.max().map_or(Class::TEXT, Class::Text)
        } else {
            plain.gives
        };
        Value::of(plain.template, class, &Vec::from_iter(&converted))
    }

    /// The argument of a function that counts characters. It would count the bytes of a binary string.
    fn characters(&self, value: &Value) -> Result<Value> {
        refuse_if(value.class == Class::Bytes, "a binary string in this function")?;
        self.text(value)
    }

    fn control(&self, name: &str, arguments: &[Value]) -> Result<Option<Value>> {
        Ok(Some(match (name, arguments) {
            ("if", [condition, results @ ..]) if results.len() == 2 => {
                self.choice(&[self.truth(condition)?], results)?
            }
            ("ifnull", [_, _]) | ("coalesce", [_, ..]) => {
                let values = self.unified(arguments)?;
                Value::list(&values, ", ").map("coalesce(#0)", values[0].class)?
            }
            ("nullif", [left, right]) => {
                left.check_repeatable()?;
                self.choice(
                    &[self.comparison(&BinaryOperator::Eq, left, right)?],
                    &[Value::null(), left.clone()],
                )?
            }
            ("isnull", [value]) => value.map("#0 IS NULL", Class::Truth)?,
            ("greatest" | "least", [_, _, ..]) => {
                let all = |test: fn(Class) -> bool| {
                    arguments.iter().all(|value| value.class == Class::Null || test(value.class))
                };
                refuse_if(
                    !all(Class::is_number) && !all(Class::is_text) && !all(Class::is_date),
                    "GREATEST or LEAST of different kinds",
                )?;
                let values = self.unified(arguments)?;
                let keys = values
                    .iter()
                    .map(|value| if value.class.is_text() { self.key(value) } else { Ok(value.clone()) });
                // The engine's functions skip NULLs.
                let template = format!("CASE WHEN num_nulls(#0) = 0 THEN {name}(#0) END");
                Value::list(&keys.collect::<Result<Vec<_>>>()?, ", ").map(&template, values[0].class)?
            }
            ("field", [subject, members @ ..]) if !members.is_empty() => {
                subject.check_repeatable()?;
                let keys = self.comparable(arguments)?;
                let conditions =
                    keys[1..].iter().map(|member| Value::of("#0 = #1", Class::Truth, &[&keys[0], member]));
                let places = Vec::from_iter((1..=members.len() as i64).chain([0]).map(Value::integer));
                self.choice(&conditions.collect::<Result<Vec<_>>>()?, &places)?
            }
            _ => return Ok(None),
        }))
    }

    /// The advisory lock that stands for a named one.
    fn lock_key(&self, name: &Value) -> Result<Value> {
        // The engine may evaluate the call for other rows than MySQL, or once for all of them.
        refuse_if(
            self.scopes.iter().any(|scope| !scope.relations.is_empty()),
            "a named lock in a statement over rows",
        )?;
        self.text(name)?.map("('x' || left(md5(lower(#0)), 16))::bit(64)::bigint", Class::Integer)
    }

    fn of_session(&self, name: &str, arguments: &[Value]) -> Result<Option<Value>> {
        let volatile = |sql: &str, class| Value { origin: Origin::Volatile, ..Value::new(sql, class) };
        let value = match (name, arguments) {
            ("rand", []) => return Ok(Some(volatile("random()", Class::Double))),
            ("uuid", []) => return Ok(Some(volatile("gen_random_uuid()::text", Class::TEXT))),
            ("sleep", [seconds]) => {
                return Ok(Some(volatile(
                    &format!("length(pg_sleep({})::text)", self.double(seconds)?.sql),
                    Class::Integer,
                )));
            }
            ("get_lock", [name, seconds]) => {
                let operands = [&self.lock_key(name)?, &self.double(seconds)?];
                return Ok(Some(volatile(
                    &Value::of(GET_LOCK, Class::Integer, &operands)?.sql,
                    Class::Integer,
                )));
            }
            ("release_lock", [name]) => {
                let released = self.lock_key(name)?.map(RELEASE_LOCK, Class::Integer)?;
                return Ok(Some(volatile(&released.sql, Class::Integer)));
            }
            ("current_user", []) => return Ok(Some(Value::new("current_user::text", Class::TEXT))),
            ("user" | "session_user" | "system_user", []) => {
                return Ok(Some(Value::new("session_user::text", Class::TEXT)));
            }
            ("database" | "schema", []) => Value::text(self.cx.database),
            ("version", []) => Value::text(crate::VERSION),
            ("connection_id", []) => Value::integer(self.cx.connection_id.into()),
            ("last_insert_id", []) => Value::integer(self.cx.last_insert_id),
            _ => return Ok(None),
        };
        refuse_if(self.is_definition, "a value of the session in a definition")?;
        Ok(Some(value))
    }
}
