//! Whether a path's result may depend on the session's time zone. The rules are PostgreSQL's, so both accept the same indexes.

use super::{JsonPath, Operator, Step};
use crate::SqlType;
use crate::text_backed::TextBacked;

/// What a path does with dates and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ZoneUse {
    NoDatetimes,
    /// It has them, but never converts between those with and without a zone.
    Independent,
    Dependent,
}

/// `variables` has the names and types of what PASSING gives.
pub fn zone_use(path: &JsonPath, variables: &[(&str, SqlType)]) -> ZoneUse {
    let mut analysis = Analysis { is_strict: path.strict, variables, found: ZoneUse::NoDatetimes };
    analysis.items(&path.steps, None);
    analysis.found
}

/// What is known of items that are dates or times.
#[derive(Clone, Copy, PartialEq)]
enum Zoning {
    Unknown,
    Zoned,
    Local,
}

struct Analysis<'a> {
    is_strict: bool,
    variables: &'a [(&'a str, SqlType)],
    found: ZoneUse,
}

impl Analysis<'_> {
    /// What the steps give; `None` if no dates or times. `current` is the same of `@`.
    fn items(&mut self, steps: &[Step], current: Option<Zoning>) -> Option<Zoning> {
        let mut items = None;
        for step in steps {
            items = self.step(step, items, current);
            if items.is_some() {
                self.found = self.found.max(ZoneUse::Independent);
            }
        }
        items
    }

    fn step(&mut self, step: &Step, input: Option<Zoning>, current: Option<Zoning>) -> Option<Zoning> {
        match step {
            Step::Current => current,
            Step::Variable(name) => {
                let (_, ty) = self.variables.iter().find(|(known, _)| *known == name.as_str())?;
                match ty {
                    SqlType::Date | SqlType::Time | SqlType::Timestamp => Some(Zoning::Local),
                    SqlType::Timestamptz | SqlType::TextBacked(TextBacked::Timetz(_)) => Some(Zoning::Zoned),
                    _ => None,
                }
            }
            Step::Datetime(None) => Some(Zoning::Unknown),
            Step::Datetime(Some(template)) if template.to_ascii_uppercase().contains("TZ") => {
                Some(Zoning::Zoned)
            }
            Step::Datetime(Some(_)) => Some(Zoning::Local),
            Step::Convert(conversion, _) if conversion.is_datetime() => {
                self.found = ZoneUse::Dependent;
                Some(Zoning::Unknown)
            }
            Step::Filter(test) => {
                self.items(test, input);
                input
            }
            Step::Binary(operator, left, right) => {
                if let (Some(left), Some(right)) = (self.items(left, current), self.items(right, current))
                    && *operator != Operator::StartsWith
                    && (left != right || left == Zoning::Unknown)
                {
                    self.found = ZoneUse::Dependent;
                }
                None
            }
            Step::Sign(_, inner)
            | Step::Not(inner)
            | Step::IsUnknown(inner)
            | Step::Exists(inner)
            | Step::LikeRegex(inner, ..) => {
                self.items(inner, current);
                None
            }
            Step::Elements(ranges) => {
                for bound in ranges.iter().flat_map(|(from, to)| std::iter::once(from).chain(to)) {
                    self.items(bound, current);
                }
                input.filter(|_| !self.is_strict)
            }
            // In lax mode a scalar is its own element.
            Step::AnyElement if !self.is_strict => input,
            Step::AnyLevel(Some(0), _) => input,
            _ => None,
        }
    }
}
