//! A path run over a value. Steps call each other depth first, so what is found before an error is found also where errors are
//! silent.

use super::datetimes::DateTime;
use crate::eval::sizes::ITEM_BYTES;
use crate::functions::datetime_pattern::check_template_size;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::civil::Zone;
use orrery_types::json::{Node, Value};
use orrery_types::jsonpath::{JsonPath, Method, Operator, Path, Step};
use orrery_types::numeric::Numeric;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::rc::Rc;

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
    fn soft<T>(code: SqlState, message: impl Into<String>) -> Result<T, Stop> {
        Err(Stop::Soft(Error::new(code, message.into())))
    }

    /// The error, whichever it is.
    pub fn error(self) -> Error {
        match self {
            Stop::Soft(error) | Stop::Hard(error) => error,
        }
    }
}

/// What a step has found.
#[derive(Clone, Debug)]
enum Item<'d> {
    /// A part of the value.
    Part(&'d Node),
    /// Something made.
    Made(Rc<Node>),
    /// A timestamp.
    DateTime(DateTime),
}

impl Item<'_> {
    fn value(&self) -> Option<&Value> {
        match self {
            Item::Part(node) => Some(&node.value),
            Item::Made(node) => Some(&node.value),
            Item::DateTime(_) => None,
        }
    }

    fn elements(&self) -> Option<&[Node]> {
        match self.value() {
            Some(Value::Array(items)) => Some(items),
            _ => None,
        }
    }

    fn into_node(self) -> Node {
        match self {
            Item::Part(node) => node.clone(),
            Item::Made(node) => Rc::unwrap_or_clone(node),
            Item::DateTime(datetime) => Value::String(datetime.text()).into(),
        }
    }
}

fn made(value: Value) -> Item<'static> {
    Item::Made(Rc::new(value.into()))
}

/// The truth of a predicate; `None` is unknown.
type Truth = Option<bool>;

/// A run over one value.
pub struct Evaluator<'d> {
    /// The path.
    pub path: &'d JsonPath,
    pub root: &'d Node,
    /// What `$name` stands for: the members of an object.
    pub variables: &'d Node,
    /// The zone for timestamps without one, where they may be compared with others.
    pub zone: Option<Zone>,
    governor: &'d Governor,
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
        root: &'d Node,
        variables: &'d Node,
        zone: Option<Zone>,
        governor: &'d Governor,
    ) -> Evaluator<'d> {
        Evaluator { path, root, variables, zone, governor, offsets: std::cell::OnceCell::new() }
    }

    /// All values that the path finds, and what stopped it. `only_whether`: it only matters whether there are any.
    pub fn all(&self, only_whether: bool) -> (Vec<Node>, Option<Stop>) {
        let mut found = Matches::new();
        let around = Around {
            current: Item::Part(self.root),
            length: None,
            lenient: self.lax(),
            only_whether: only_whether && self.lax(),
        };
        let stopped =
            self.steps(&self.path.steps, Item::Part(self.root), &around, !self.path.strict, &mut found);
        // The same part may be found many times, and each is copied.
        let copied_bytes = |item: &Item<'_>| match item {
            Item::Part(node) => node.end - node.start + ITEM_BYTES * node.count(),
            _ => 0,
        };
        let mut bytes = 0;
        let fits = found.iter().try_for_each(|item| {
            bytes += copied_bytes(item);
            self.governor.check_growing(bytes)
        });
        match fits.and_then(|()| self.governor.check_value(bytes)) {
            Ok(()) => (found.into_iter().map(Item::into_node).collect(), stopped.err()),
            Err(error) => (Vec::new(), Some(Stop::Hard(error))),
        }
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
        self.governor.spend(STEP_WORK).map_err(Stop::Hard)?;
        let Some((step, rest)) = steps.split_first() else {
            self.governor.check_growing(ITEM_BYTES * found.len()).map_err(Stop::Hard)?;
            found.push(item);
            return Ok(());
        };
        // Values go on with the next step.
        let next = |item, found: &mut Matches<'d>| self.steps(rest, item, around, self.lax(), found);
        match step {
            Step::Null => next(made(Value::Null), found),
            Step::Bool(value) => next(made(Value::Bool(*value)), found),
            Step::Number(number) => next(made(Value::Number(number.to_string())), found),
            Step::String(text) => next(made(Value::String(text.clone())), found),
            Step::Variable(name) => next(self.variable(name)?, found),
            Step::Root => next(Item::Part(self.root), found),
            Step::Current => next(around.current.clone(), found),
            Step::Last => match around.length {
                Some(length) => next(made(Value::Number((length - 1).to_string())), found),
                None => Err(Stop::Hard(Error::internal("last outside of a subscript"))),
            },
            Step::Key(name) => self.key(name, (steps, rest), item, around, unwrap, found),
            Step::AnyKey => match &item.value() {
                Some(Value::Object(_)) => self.children(&item).into_iter().try_for_each(|it| next(it, found)),
                Some(Value::Array(_)) if unwrap => self.unwrapped(steps, &item, around, found),
                _ if around.lenient => Ok(()),
                _ => Stop::soft(
                    SqlState::SQL_JSON_OBJECT_NOT_FOUND,
                    "jsonpath wildcard member accessor can only be applied to an object",
                ),
            },
            Step::AnyElement => match item.elements() {
                Some(_) => self.children(&item).into_iter().try_for_each(|it| next(it, found)),
                None if self.lax() => next(item, found),
                None if around.lenient => Ok(()),
                None => Stop::soft(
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
            | Step::Method(
                Method::Abs | Method::Ceiling | Method::Double | Method::Floor | Method::KeyValue,
            ) if unwrap && item.elements().is_some() => self.unwrapped(steps, &item, around, found),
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
            Step::Datetime(template) => next(datetime(&item, template.as_deref(), self.governor)?, found),
            Step::Binary(operator, left, right) if operator.spelling().1 > 2 => {
                let result = self.computed(*operator, left, right, item, around)?;
                next(result, found)
            }
            Step::Sign(negative, operand) => {
                for it in self.operand(operand, item, around, true)? {
                    let Some(Value::Number(number)) = it.value() else {
                        // PostgreSQL looks for any number then.
                        if around.only_whether && rest.is_empty() {
                            continue;
                        }
                        return not_a_number(*negative);
                    };
                    let number = numeric(number)?;
                    let signed = if *negative { number.neg() } else { number };
                    next(made(Value::Number(signed.to_string())), found)?;
                }
                Ok(())
            }
            Step::Binary(..) | Step::Not(_) | Step::IsUnknown(_) | Step::Exists(_) | Step::LikeRegex(..) => {
                let truth = self.truth(std::slice::from_ref(step), item, around)?;
                next(made(truth.map_or(Value::Null, Value::Bool)), found)
            }
        }
    }

    /// The direct parts of an array or an object.
    fn children(&self, item: &Item<'d>) -> Vec<Item<'d>> {
        match item {
            Item::Part(node) => match &node.value {
                Value::Array(items) => items.iter().map(Item::Part).collect(),
                Value::Object(members) => members.iter().map(|it| Item::Part(&it.1)).collect(),
                _ => Vec::new(),
            },
            Item::Made(node) => {
                let own = |node: &Node| Item::Made(Rc::new(node.clone()));
                match &node.value {
                    Value::Array(items) => items.iter().map(own).collect(),
                    Value::Object(members) => members.iter().map(|it| own(&it.1)).collect(),
                    _ => Vec::new(),
                }
            }
            Item::DateTime(_) => Vec::new(),
        }
    }

    /// The same steps over each element.
    fn unwrapped(
        &self,
        steps: &'d [Step],
        item: &Item<'d>,
        around: &Around<'d>,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        self.children(item).into_iter().try_for_each(|it| self.steps(steps, it, around, false, found))
    }

    fn variable(&self, name: &str) -> Result<Item<'d>, Stop> {
        match self.variables.member(name) {
            Some(node) => Ok(Item::Part(node)),
            None => {
                let message = format!("could not find jsonpath variable \"{name}\"");
                Err(Stop::Hard(Error::new(SqlState::UNDEFINED_OBJECT, message)))
            }
        }
    }

    fn key(
        &self,
        name: &str,
        (steps, rest): (&'d [Step], &'d [Step]),
        item: Item<'d>,
        around: &Around<'d>,
        unwrap: bool,
        found: &mut Matches<'d>,
    ) -> Result<(), Stop> {
        let missing = |message: String| match around.lenient {
            true => Ok(()),
            false => Stop::soft(SqlState::SQL_JSON_MEMBER_NOT_FOUND, message),
        };
        let inner = match &item {
            Item::Part(node) => node.member(name).map(Item::Part),
            Item::Made(node) => node.member(name).map(|it| Item::Made(Rc::new(it.clone()))),
            Item::DateTime(_) => None,
        };
        match (inner, item.value()) {
            (Some(inner), _) => self.steps(rest, inner, around, self.lax(), found),
            (None, Some(Value::Object(_))) => missing(format!("JSON object does not contain key \"{name}\"")),
            (None, Some(Value::Array(_))) if unwrap => self.unwrapped(steps, &item, around, found),
            _ => missing("jsonpath member accessor can only be applied to an object".to_owned()),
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
        let is_array = item.elements().is_some();
        if !is_array && !self.lax() {
            return match around.lenient {
                true => Ok(()),
                false => Stop::soft(
                    SqlState::SQL_JSON_ARRAY_NOT_FOUND,
                    "jsonpath array accessor can only be applied to an array",
                ),
            };
        }
        let parts = if is_array { self.children(&item) } else { vec![item.clone()] };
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
            [one] => match one.value() {
                Some(Value::Number(number)) => {
                    let whole =
                        numeric(number)?.trunc(0).to_i64().ok().filter(|it| i32::try_from(*it).is_ok());
                    whole.map_or_else(|| bad("out of integer range"), Ok)
                }
                _ => bad("not a single numeric value"),
            },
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
        for part in self.children(item) {
            let is_leaf = !matches!(part.value(), Some(Value::Array(_) | Value::Object(_)));
            if level >= first || first == u32::MAX && last == u32::MAX && is_leaf {
                self.steps(rest, part.clone(), around, self.lax(), found)?;
            }
            if level < last && !is_leaf {
                self.deeper(rest, &part, (level + 1, first, last), around, found)?;
            }
        }
        Ok(())
    }

    fn method(&self, method: Method, item: &Item<'d>, around: &Around<'d>) -> Result<Vec<Item<'d>>, Stop> {
        let name = method.name();
        let number = |f: fn(&Numeric) -> Numeric| match item.value() {
            Some(Value::Number(number)) => Ok(made(Value::Number(f(&numeric(number)?).to_string()))),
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
            Method::Type => {
                let name = match item {
                    Item::Part(node) => node.type_name(),
                    Item::Made(node) => node.type_name(),
                    Item::DateTime(datetime) => datetime.type_name(),
                };
                made(Value::String(name.to_owned()))
            }
            Method::Size => match item.elements() {
                Some(items) => made(Value::Number(items.len().to_string())),
                None if self.lax() => made(Value::Number("1".to_owned())),
                None if around.lenient => return Ok(Vec::new()),
                None => {
                    let message = "jsonpath item method .size() can only be applied to an array";
                    return Stop::soft(SqlState::SQL_JSON_ARRAY_NOT_FOUND, message);
                }
            },
            Method::KeyValue => return self.key_values(item),
        }])
    }

    fn key_values(&self, item: &Item<'d>) -> Result<Vec<Item<'d>>, Stop> {
        let (Some(Value::Object(members)), Item::Part(node)) = (item.value(), item) else {
            if matches!(item.value(), Some(Value::Object(_))) {
                return Err(Stop::Hard(Error::unsupported("keyvalue() of an object that the path made")));
            }
            let message = "jsonpath item method .keyvalue() can only be applied to an object";
            return Stop::soft(SqlState::SQL_JSON_OBJECT_NOT_FOUND, message);
        };
        let offsets = self.offsets.get_or_init(|| {
            let mut offsets = BTreeMap::new();
            place(self.root, 0, &mut offsets);
            offsets
        });
        let id = offsets.get(&node.start).copied().unwrap_or(0).to_string();
        let member = |(key, value): &(String, Node)| {
            made(Value::Object(vec![
                ("id".to_owned(), Value::Number(id.clone()).into()),
                ("key".to_owned(), Value::String(key.clone()).into()),
                ("value".to_owned(), value.clone()),
            ]))
        };
        Ok(members.iter().map(member).collect())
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
        if !unwrap || !self.lax() {
            return Ok(found);
        }
        let apart = |it: Item<'d>| if it.elements().is_some() { self.children(&it) } else { vec![it] };
        Ok(found.into_iter().flat_map(apart).collect())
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
                [one] if matches!(one.value(), Some(Value::Number(_))) => match one.value() {
                    Some(Value::Number(number)) => numeric(number),
                    _ => Err(Stop::Hard(Error::internal("a number is none"))),
                },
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
        Ok(made(Value::Number(result.map_err(Stop::Soft)?.to_string())))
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
                let regex = orrery_types::jsonpath::regex(pattern, flags).map_err(Stop::Hard)?;
                let matches = |item: &Item<'d>| match item.value() {
                    Some(Value::String(text)) => {
                        let chars: Vec<char> = text.chars().collect();
                        regex.is_match(&chars, self.governor).map(Some).map_err(Stop::Hard)
                    }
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
        Ok(match (a.value(), b.value()) {
            (Some(Value::String(a)), Some(Value::String(b))) if operator == Operator::StartsWith => {
                Some(a.starts_with(b.as_str()))
            }
            _ if operator == Operator::StartsWith => None,
            (Some(Value::Null), Some(Value::Null)) => holds(Ordering::Equal),
            (Some(Value::Bool(a)), Some(Value::Bool(b))) => holds(a.cmp(b)),
            (Some(Value::Number(a)), Some(Value::Number(b))) => holds(numeric(a)?.cmp(&numeric(b)?)),
            (Some(Value::String(a)), Some(Value::String(b))) => holds(a.as_bytes().cmp(b.as_bytes())),
            // Null differs from everything, and is neither less nor greater.
            (Some(Value::Null), _) | (_, Some(Value::Null)) => Some(operator == Operator::NotEqual),
            _ => None,
        })
    }
}

fn numeric(digits: &str) -> Result<Numeric, Stop> {
    digits.parse().map_err(Stop::Hard)
}

fn double<'d>(item: &Item<'d>) -> Result<Item<'d>, Stop> {
    let bad = |message: &str| Stop::soft(SqlState::NON_NUMERIC_SQL_JSON_ITEM, message);
    match item.value() {
        Some(Value::Number(number)) => match numeric(number)?.to_f64().is_finite() {
            true => Ok(item.clone()),
            false => bad(
                "numeric argument of jsonpath item method .double() is out of range for type double precision",
            ),
        },
        Some(Value::String(text)) => match orrery_types::text::parse(text, orrery_types::SqlType::Float8) {
            Ok(orrery_types::datum::Datum::Float8(value)) if value.is_finite() => {
                Ok(made(Value::Number(Numeric::from_f64(value).to_string())))
            }
            _ => bad(
                "string argument of jsonpath item method .double() is not a valid representation of a double precision number",
            ),
        },
        _ => bad("jsonpath item method .double() can only be applied to a string or numeric value"),
    }
}

fn datetime<'d>(item: &Item<'d>, template: Option<&str>, governor: &Governor) -> Result<Item<'d>, Stop> {
    let Some(Value::String(text)) = item.value() else {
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
