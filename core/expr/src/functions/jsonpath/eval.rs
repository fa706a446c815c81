//! A path run over a value. Steps call each other depth first, so what is found before an error is found also where errors are
//! silent.

use super::conversions::convert;
use super::datetimes::{DateTime, SessionZone};
use super::item::{Item, Navigator};
use crate::eval::sizes::ITEM_BYTES;
use crate::functions::datetime_pattern::check_template_size;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::json::in_place::{Part, unescaped};
use orrery_types::json::{self, Node, Value};
use orrery_types::jsonpath::{JsonPath, Method, Operator, Path, Step};
use orrery_types::numeric::Numeric;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// The work of one step or comparison, in the governor's units.
const STEP_WORK: usize = 64;

/// Why a run ended early.
#[derive(Debug)]
pub enum Stop {
    /// What `silent` keeps quiet about, and what makes a predicate unknown.
    Soft(Error),
    /// Anything else.
    Hard(Error),
}

impl Stop {
    pub(super) fn soft<T>(code: SqlState, message: impl Into<String>) -> Result<T, Stop> {
        Err(Stop::Soft(Error::new(code, message.into())))
    }

    /// The error, whichever it is.
    pub fn error(self) -> Error {
        match self {
            Stop::Soft(error) | Stop::Hard(error) => error,
        }
    }
}

/// The truth of a predicate; `None` is unknown.
type Truth = Option<bool>;

/// A run over one value.
pub struct Evaluator<'d> {
    /// The path.
    pub path: &'d JsonPath,
    pub document: &'d str,
    root: Item<'d>,
    /// What `$name` stands for: the members of an object.
    pub variables: Part<'d>,
    /// The variables that are dates or times, which JSON cannot hold. They hide members of the same name.
    pub datetimes: &'d [(Arc<str>, DateTime)],
    /// The zone for timestamps without one, where they may be compared with others.
    pub zone: Option<SessionZone>,
    /// `like_regex` knows the case and the classes of letters beyond ASCII.
    pub is_unicode: bool,
    governor: &'d Governor,
    navigator: Navigator<'d>,
    /// Where the value's objects would be, by where their texts begin: what `keyvalue` calls them by.
    offsets: std::cell::OnceCell<BTreeMap<usize, i64>>,
}

/// Where a step stands.
#[derive(Clone)]
struct Around<'d> {
    /// `@`
    current: Item<'d>,
    /// The length of the array in whose subscript it is.
    length: Option<i64>,
    /// What is not there is no error.
    lenient: bool,
    /// Nobody asks what is found, but whether anything is.
    only_whether: bool,
}

type Matches<'d> = Vec<Item<'d>>;

impl<'d> Evaluator<'d> {
    /// A run to be made.
    pub fn new(
        path: &'d JsonPath,
        document: &'d str,
        variables: Part<'d>,
        zone: Option<SessionZone>,
        governor: &'d Governor,
    ) -> Result<Evaluator<'d>> {
        let root = Item::of(Part::new(document))?;
        let navigator = Navigator::new(governor);
        Ok(Evaluator {
            path,
            document,
            root,
            variables,
            datetimes: &[],
            zone,
            is_unicode: false,
            governor,
            navigator,
            offsets: std::cell::OnceCell::new(),
        })
    }

    /// All values that the path finds, and what stopped it. `only_whether`: it only matters whether there are any.
    pub fn all(&self, only_whether: bool) -> (Vec<Item<'d>>, Option<Stop>) {
        let mut found = Matches::new();
        let around = Around {
            current: self.root.clone(),
            length: None,
            lenient: self.lax(),
            only_whether: only_whether && self.lax(),
        };
        let stopped = self.steps(&self.path.steps, self.root.clone(), &around, !self.path.strict, &mut found);
        (found, stopped.err())
    }

    fn lax(&self) -> bool {
        !self.path.strict
    }

    /// Runs the steps over a value. `unwrap`: the first of them may take an array apart.
    fn steps(
        &self,
        steps: &'d [Step],
        item: Item<'d>,
        around: &Around<'d>,
        unwrap: bool,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        if around.only_whether && !found.is_empty() {
            return Ok(());
        }
        self.governor.spend(STEP_WORK).map_err(Stop::Hard)?;
        let Some((step, rest)) = steps.split_first() else {
            self.governor.check_growing(ITEM_BYTES * found.len()).map_err(Stop::Hard)?;
            found.push(item);
            return Ok(());
        };
        // Values go on with the next step.
        let next = |item, found: &mut Matches<'d>| self.steps(rest, item, around, self.lax(), found);
        match step {
            Step::Null => next(Item::Null, found),
            Step::Bool(value) => next(Item::Bool(*value), found),
            Step::Number(number) => next(Item::number(number), found),
            Step::String(text) => next(Item::String(text.as_str().into()), found),
            Step::Variable(name) => next(self.variable(name)?, found),
            Step::Root => next(self.root.clone(), found),
            Step::Current => next(around.current.clone(), found),
            Step::Last => match around.length {
                Some(length) => next(Item::number(length - 1), found),
                None => Err(Stop::Hard(Error::internal("last outside of a subscript"))),
            },
            Step::Key(name) => self.key(name, (steps, rest), item, around, unwrap, found),
            Step::AnyKey => match &item {
                Item::Object(_) | Item::Pair(_) => {
                    self.children(&item)?.iter().try_for_each(|child| next(child.clone(), found))
                }
                Item::Array(_) if unwrap => self.unwrapped(steps, &item, around, found),
                _ if around.lenient => Ok(()),
                _ => Stop::soft(
                    SqlState::SQL_JSON_OBJECT_NOT_FOUND,
                    "jsonpath wildcard member accessor can only be applied to an object",
                ),
            },
            Step::AnyElement => match item {
                Item::Array(_) => {
                    self.children(&item)?.iter().try_for_each(|child| next(child.clone(), found))
                }
                _ if self.lax() => next(item, found),
                _ if around.lenient => Ok(()),
                _ => Stop::soft(
                    SqlState::SQL_JSON_ARRAY_NOT_FOUND,
                    "jsonpath wildcard array accessor can only be applied to an array",
                ),
            },
            Step::Elements(ranges) => self.elements(ranges, rest, item, around, found),
            Step::AnyLevel(first, last) => {
                let lenient = Around { lenient: true, ..around.clone() };
                if *first == Some(0) {
                    self.steps(rest, item.clone(), &lenient, self.lax(), found)?;
                }
                let levels = (1, first.unwrap_or(u32::MAX), last.unwrap_or(u32::MAX));
                self.deeper(rest, &item, levels, &lenient, found)
            }
            Step::Filter(_)
            | Step::Datetime(_)
            | Step::Convert(..)
            | Step::Method(
                Method::Abs | Method::Ceiling | Method::Double | Method::Floor | Method::KeyValue,
            ) if unwrap && item.is_array() => self.unwrapped(steps, &item, around, found),
            Step::Filter(test) => {
                let inner = Around { current: item.clone(), ..around.clone() };
                match self.truth(test, item.clone(), &inner)? {
                    Some(true) => next(item, found),
                    _ => Ok(()),
                }
            }
            Step::Method(method) => {
                self.method(*method, &item, around)?.into_iter().try_for_each(|it| next(it, found))
            }
            Step::Convert(conversion, arguments) => {
                next(convert(&item, *conversion, arguments, self.zone)?, found)
            }
            Step::Datetime(template) => next(datetime(&item, template.as_deref(), self.governor)?, found),
            Step::Binary(operator, left, right) if operator.spelling().1 > 2 => {
                let result = self.computed(*operator, left, right, item, around)?;
                next(result, found)
            }
            Step::Sign(is_negative, operand) => {
                self.signed(*is_negative, self.operand(operand, item, around, true)?, rest, around, found)
            }
            Step::Binary(..) | Step::Not(_) | Step::IsUnknown(_) | Step::Exists(_) | Step::LikeRegex(..) => {
                let truth = self.truth(std::slice::from_ref(step), item, around)?;
                next(truth.map_or(Item::Null, Item::Bool), found)
            }
        }
    }

    fn signed(
        &self,
        is_negative: bool,
        operands: Matches<'d>,
        rest: &'d [Step],
        around: &Around<'d>,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        for operand in operands {
            let Item::Number(number) = operand else {
                // PostgreSQL looks for any number then.
                if around.only_whether && rest.is_empty() {
                    continue;
                }
                return not_a_number(is_negative);
            };
            let number = numeric(&number)?;
            let signed = if is_negative { number.neg() } else { number };
            self.steps(rest, Item::number(signed), around, self.lax(), found)?;
        }
        Ok(())
    }

    /// The direct parts of an array or an object.
    fn children(&self, item: &Item<'d>) -> Result<Rc<[Item<'d>]>, Stop> {
        self.navigator.children(item).map_err(Stop::Hard)
    }

    /// The same steps over each element.
    fn unwrapped(
        &self,
        steps: &'d [Step],
        item: &Item<'d>,
        around: &Around<'d>,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        self.children(item)?
            .iter()
            .try_for_each(|child| self.steps(steps, child.clone(), around, false, found))
    }

    fn variable(&self, name: &'d str) -> Result<Item<'d>, Stop> {
        if let Some((_, datetime)) = self.datetimes.iter().find(|(known, _)| **known == *name) {
            return Ok(Item::DateTime(*datetime));
        }
        match self.navigator.member(&Item::Object(self.variables), name).map_err(Stop::Hard)? {
            Some(value) => Ok(value),
            None => {
                let message = format!("could not find jsonpath variable \"{name}\"");
                Err(Stop::Hard(Error::new(SqlState::UNDEFINED_OBJECT, message)))
            }
        }
    }

    fn key(
        &self,
        name: &'d str,
        (steps, rest): (&'d [Step], &'d [Step]),
        item: Item<'d>,
        around: &Around<'d>,
        unwrap: bool,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        let missing = |message: std::fmt::Arguments<'_>| match around.lenient {
            true => Ok(()),
            false => Stop::soft(SqlState::SQL_JSON_MEMBER_NOT_FOUND, message.to_string()),
        };
        match (self.navigator.member(&item, name).map_err(Stop::Hard)?, &item) {
            (Some(inner), _) => self.steps(rest, inner, around, self.lax(), found),
            (None, Item::Object(_) | Item::Pair(_)) => {
                missing(format_args!("JSON object does not contain key \"{name}\""))
            }
            (None, Item::Array(_)) if unwrap => self.unwrapped(steps, &item, around, found),
            _ => missing(format_args!("jsonpath member accessor can only be applied to an object")),
        }
    }

    fn elements(
        &self,
        ranges: &'d [(Path, Option<Path>)],
        rest: &'d [Step],
        item: Item<'d>,
        around: &Around<'d>,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        let is_array = item.is_array();
        if !is_array && !self.lax() {
            return match around.lenient {
                true => Ok(()),
                false => Stop::soft(
                    SqlState::SQL_JSON_ARRAY_NOT_FOUND,
                    "jsonpath array accessor can only be applied to an array",
                ),
            };
        }
        let parts = if is_array { self.children(&item)? } else { Rc::new([item.clone()]) };
        self.governor.spend(parts.len()).map_err(Stop::Hard)?;
        let length = parts.len() as i64;
        let inner = Around { length: Some(length), only_whether: false, ..around.clone() };
        for (from, to) in ranges {
            let from = self.subscript(from, item.clone(), &inner)?;
            let to = to.as_ref().map_or(Ok(from), |to| self.subscript(to, item.clone(), &inner))?;
            if !around.lenient && (from < 0 || from > to || to >= length) {
                return Stop::soft(
                    SqlState::INVALID_SQL_JSON_SUBSCRIPT,
                    "jsonpath array subscript is out of bounds",
                );
            }
            for place in from.max(0)..=to.min(length - 1) {
                self.steps(rest, parts[place as usize].clone(), around, self.lax(), found)?;
            }
        }
        Ok(())
    }

    fn subscript(&self, path: &'d [Step], item: Item<'d>, around: &Around<'d>) -> Result<i64, Stop> {
        let mut found = Matches::new();
        self.steps(path, item, around, self.lax(), &mut found)?;
        let bad = |what: &str| {
            Stop::soft(SqlState::INVALID_SQL_JSON_SUBSCRIPT, format!("jsonpath array subscript is {what}"))
        };
        match found.as_slice() {
            [Item::Number(number)] => {
                let whole = numeric(number)?.trunc(0).to_i64().ok().filter(|it| i32::try_from(*it).is_ok());
                whole.map_or_else(|| bad("out of integer range"), Ok)
            }
            _ => bad("not a single numeric value"),
        }
    }

    /// `.**`: the parts of these levels.
    fn deeper(
        &self,
        rest: &'d [Step],
        item: &Item<'d>,
        (level, first, last): (u32, u32, u32),
        around: &Around<'d>,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        if level > last {
            return Ok(());
        }
        for part in self.children(item)?.iter() {
            let is_leaf = !part.is_array() && !part.is_object();
            if level >= first || first == u32::MAX && last == u32::MAX && is_leaf {
                self.steps(rest, part.clone(), around, self.lax(), found)?;
            }
            if level < last && !is_leaf {
                self.deeper(rest, part, (level + 1, first, last), around, found)?;
            }
        }
        Ok(())
    }

    fn method(&self, method: Method, item: &Item<'d>, around: &Around<'d>) -> Result<Vec<Item<'d>>, Stop> {
        let name = method.name();
        let number = |f: fn(&Numeric) -> Numeric| match item {
            Item::Number(number) => Ok(Item::number(f(&numeric(number)?))),
            _ => Stop::soft(
                SqlState::NON_NUMERIC_SQL_JSON_ITEM,
                format!("jsonpath item method .{name}() can only be applied to a numeric value"),
            ),
        };
        Ok(vec![match method {
            Method::Abs => number(Numeric::abs)?,
            Method::Ceiling => number(Numeric::ceil)?,
            Method::Floor => number(Numeric::floor)?,
            Method::Double => double(item)?,
            Method::Type => Item::String(item.type_name().into()),
            Method::Size => match item {
                Item::Array(_) => Item::number(self.children(item)?.len()),
                _ if self.lax() => Item::number(1),
                _ if around.lenient => return Ok(Vec::new()),
                _ => {
                    let message = "jsonpath item method .size() can only be applied to an array";
                    return Stop::soft(SqlState::SQL_JSON_ARRAY_NOT_FOUND, message);
                }
            },
            Method::KeyValue => return self.key_values(item),
        }])
    }

    fn key_values(&self, item: &Item<'d>) -> Result<Vec<Item<'d>>, Stop> {
        let Item::Object(object) = item else {
            if item.is_object() {
                return Err(Stop::Hard(Error::unsupported("keyvalue() of an object that the path made")));
            }
            let message = "jsonpath item method .keyvalue() can only be applied to an object";
            return Stop::soft(SqlState::SQL_JSON_OBJECT_NOT_FOUND, message);
        };
        let id = self.id_of(*object).map_err(Stop::Hard)?;
        let pair = |(key, value)| {
            Ok(Item::Pair(Rc::new([
                Item::number(id),
                Item::String((*unescaped(key)?).into()),
                Item::of(value)?,
            ])))
        };
        object.members().map(pair).collect::<Result<_>>().map_err(Stop::Hard)
    }

    /// What `keyvalue` calls an object by.
    fn id_of(&self, object: Part<'_>) -> Result<i64> {
        // The root has 0, and so has an object among the variables.
        let start = object.address().wrapping_sub(self.document.as_ptr().addr());
        if !(1..self.document.len()).contains(&start) {
            return Ok(0);
        }
        let mut offsets = BTreeMap::new();
        if self.offsets.get().is_none() {
            place(&json::parse(self.document)?, 0, &mut offsets);
        }
        Ok(self.offsets.get_or_init(|| offsets).get(&start).copied().unwrap_or(0))
    }

    /// What an operand gives; in lax mode the elements of arrays instead of them, where `unwrap` says so.
    fn operand(
        &self,
        path: &'d [Step],
        item: Item<'d>,
        around: &Around<'d>,
        unwrap: bool,
    ) -> Result<Matches<'d>, Stop> {
        let mut found = Matches::new();
        let around = Around { only_whether: false, ..around.clone() };
        self.steps(path, item, &around, self.lax(), &mut found)?;
        if !unwrap || !self.lax() || !found.iter().any(Item::is_array) {
            return Ok(found);
        }
        let mut apart = Matches::new();
        for item in found {
            self.governor.check_growing(ITEM_BYTES * apart.len()).map_err(Stop::Hard)?;
            if item.is_array() { apart.extend_from_slice(&self.children(&item)?) } else { apart.push(item) }
        }
        Ok(apart)
    }

    fn computed(
        &self,
        operator: Operator,
        left: &'d [Step],
        right: &'d [Step],
        item: Item<'d>,
        around: &Around<'d>,
    ) -> Result<Item<'d>, Stop> {
        let single = |path: &'d [Step], side: &str| -> Result<Numeric, Stop> {
            let found = self.operand(path, item.clone(), around, true)?;
            match found.as_slice() {
                [Item::Number(number)] => numeric(number),
                _ => {
                    let sign = operator.spelling().0;
                    let message =
                        format!("{side} operand of jsonpath operator {sign} is not a single numeric value");
                    Stop::soft(SqlState::SINGLETON_SQL_JSON_ITEM_REQUIRED, message)
                }
            }
        };
        let (a, b) = (single(left, "left")?, single(right, "right")?);
        let result = match operator {
            Operator::Add => a.add(&b),
            Operator::Subtract => a.sub(&b),
            Operator::Multiply => a.mul(&b),
            Operator::Divide => a.div(&b),
            _ => a.rem(&b),
        };
        Ok(Item::number(result.map_err(Stop::Soft)?))
    }

    /// The truth of a predicate. An error in it makes it unknown.
    fn truth(&self, path: &'d [Step], item: Item<'d>, around: &Around<'d>) -> Result<Truth, Stop> {
        let [step] = path else { return Err(Stop::Hard(Error::internal("a predicate of several steps"))) };
        let of = |path: &'d [Step]| self.truth(path, item.clone(), around);
        let quiet = |path: &'d [Step], unwrap: bool| match self.operand(path, item.clone(), around, unwrap) {
            Ok(found) => Ok(Some(found)),
            Err(Stop::Soft(_)) => Ok(None),
            Err(stop) => Err(stop),
        };
        Ok(match step {
            Step::Binary(Operator::And, left, right) => match of(left)? {
                Some(false) => Some(false),
                left => match of(right)? {
                    Some(true) => left,
                    right => right,
                },
            },
            Step::Binary(Operator::Or, left, right) => match of(left)? {
                Some(true) => Some(true),
                left => match of(right)? {
                    Some(false) => left,
                    right => right,
                },
            },
            Step::Not(inner) => of(inner)?.map(|it| !it),
            Step::IsUnknown(inner) => Some(of(inner)?.is_none()),
            Step::Exists(inner) => {
                // Lax, the first value found decides, whatever comes after it.
                let mut found = Matches::new();
                let around = Around { only_whether: self.lax(), ..around.clone() };
                match self.steps(inner, item.clone(), &around, self.lax(), &mut found) {
                    Err(Stop::Hard(error)) => return Err(Stop::Hard(error)),
                    Err(Stop::Soft(_)) if !self.lax() || found.is_empty() => None,
                    _ => Some(!found.is_empty()),
                }
            }
            Step::LikeRegex(input, pattern, flags) => {
                let Some(items) = quiet(input, true)? else { return Ok(None) };
                let regex =
                    orrery_types::jsonpath::regex(pattern, flags, self.is_unicode).map_err(Stop::Hard)?;
                let matches = |item: &Item<'d>| match item {
                    Item::String(text) => regex.is_match(text, self.governor).map(Some).map_err(Stop::Hard),
                    _ => Ok(None),
                };
                self.any(items.iter().map(matches))?
            }
            Step::Binary(operator, left, right) => {
                let Some(left) = quiet(left, true)? else { return Ok(None) };
                let Some(right) = quiet(right, *operator != Operator::StartsWith)? else { return Ok(None) };
                let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a, b)));
                self.any(pairs.map(|(a, b)| self.compared(*operator, a, b)))?
            }
            _ => return Err(Stop::Hard(Error::internal("a predicate that is none"))),
        })
    }

    /// Whether a comparison holds for any pair: lax, the first that does decides; strict, none may be unknown.
    fn any(&self, truths: impl Iterator<Item = Result<Truth, Stop>>) -> Result<Truth, Stop> {
        let (mut holds, mut is_unknown) = (false, false);
        for truth in truths {
            self.governor.spend(STEP_WORK).map_err(Stop::Hard)?;
            match truth? {
                None if !self.lax() => return Ok(None),
                None => is_unknown = true,
                Some(true) if self.lax() => return Ok(Some(true)),
                Some(true) => holds = true,
                Some(false) => {}
            }
        }
        Ok(if holds {
            Some(true)
        } else if is_unknown {
            None
        } else {
            Some(false)
        })
    }

    fn compared(&self, operator: Operator, a: &Item<'d>, b: &Item<'d>) -> Result<Truth, Stop> {
        let holds = |order: Ordering| {
            Some(match operator {
                Operator::Equal => order.is_eq(),
                Operator::NotEqual => order.is_ne(),
                Operator::Less => order.is_lt(),
                Operator::LessEqual => order.is_le(),
                Operator::Greater => order.is_gt(),
                _ => order.is_ge(),
            })
        };
        if let (Item::DateTime(a), Item::DateTime(b)) = (a, b) {
            return Ok(a.order(b, self.zone).map_err(Stop::Hard)?.and_then(holds));
        }
        Ok(match (a, b) {
            (Item::String(a), Item::String(b)) if operator == Operator::StartsWith => {
                Some(a.starts_with(&**b))
            }
            _ if operator == Operator::StartsWith => None,
            (Item::Null, Item::Null) => holds(Ordering::Equal),
            (Item::Bool(a), Item::Bool(b)) => holds(a.cmp(b)),
            (Item::Number(a), Item::Number(b)) => holds(numeric(a)?.cmp(&numeric(b)?)),
            (Item::String(a), Item::String(b)) => holds(a.as_bytes().cmp(b.as_bytes())),
            // Null differs from everything, and is neither less nor greater.
            (Item::Null, _) | (_, Item::Null) => Some(operator == Operator::NotEqual),
            _ => None,
        })
    }
}

fn numeric(digits: &str) -> Result<Numeric, Stop> {
    digits.parse().map_err(Stop::Hard)
}

fn double<'d>(item: &Item<'d>) -> Result<Item<'d>, Stop> {
    let bad = |message: &str| Stop::soft(SqlState::NON_NUMERIC_SQL_JSON_ITEM, message);
    match item {
        Item::Number(number) => match numeric(number)?.to_f64().is_finite() {
            true => Ok(item.clone()),
            false => bad(
                "numeric argument of jsonpath item method .double() is out of range for type double precision",
            ),
        },
        Item::String(text) => match orrery_types::text::parse(text, orrery_types::SqlType::Float8) {
            Ok(orrery_types::datum::Datum::Float8(value)) if value.is_finite() => {
                Ok(Item::number(Numeric::from_f64(value)))
            }
            _ => bad(
                "string argument of jsonpath item method .double() is not a valid representation of a double precision number",
            ),
        },
        _ => bad("jsonpath item method .double() can only be applied to a string or numeric value"),
    }
}

fn datetime<'d>(item: &Item<'d>, template: Option<&str>, governor: &Governor) -> Result<Item<'d>, Stop> {
    let Item::String(text) = item else {
        let message = "jsonpath item method .datetime() can only be applied to a string";
        return Stop::soft(SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME, message);
    };
    check_template_size(template.unwrap_or_default(), governor).map_err(Stop::Hard)?;
    let datetime = match template {
        Some(template) => DateTime::read_by(text, template),
        None => DateTime::read(text),
    };
    datetime.map(Item::DateTime).map_err(Stop::Soft)
}

/// Where PostgreSQL's binary form has the arrays and objects of a value, whose form begins at `at`; gives where it ends.
fn place(node: &Node, at: i64, offsets: &mut BTreeMap<usize, i64>) -> i64 {
    let aligned = |at: i64| (at + 3) & !3;
    match &node.value {
        Value::Null | Value::Bool(_) => at,
        Value::String(text) => at + text.len() as i64,
        Value::Number(number) => {
            // A length, a head, and digits of four decimals.
            let digits = |part: &str, from_end: bool| {
                let part = if from_end { part.trim_start_matches('0') } else { part };
                part.len().div_ceil(4) as i64
            };
            let number = number.trim_start_matches('-');
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            aligned(at) + 6 + 2 * (digits(whole, true) + digits(fraction.trim_end_matches('0'), false))
        }
        Value::Array(items) => {
            let start = aligned(at);
            offsets.insert(node.start, start);
            items.iter().fold(start + 4 + 4 * items.len() as i64, |at, item| place(item, at, offsets))
        }
        Value::Object(members) => {
            let start = aligned(at);
            offsets.insert(node.start, start);
            let keys: i64 = members.iter().map(|it| it.0.len() as i64).sum();
            members
                .iter()
                .fold(start + 4 + 8 * members.len() as i64 + keys, |at, it| place(&it.1, at, offsets))
        }
    }
}

/// A sign stands before something else.
fn not_a_number<T>(is_negative: bool) -> Result<T, Stop> {
    let sign = if is_negative { '-' } else { '+' };
    let message = format!("operand of unary jsonpath operator {sign} is not a numeric value");
    Stop::soft(SqlState::SQL_JSON_NUMBER_NOT_FOUND, message)
}
