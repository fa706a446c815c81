//! Rewrites dates and numbers as people write them into what their columns take, and says where that was a guess or loses something.
//!
//! A file that goes into an existing table is read once. Its beginning decides how a column is written; a later value that
//! contradicts that is an error, never another reading.

use super::columns::Column;
use super::dates::{DateOrder, LocalDate};
use super::infer::{ColumnType, digits_only};
use super::numbers::{from_decimal_comma, has_decimal_comma, is_ambiguous};
use super::options::Reading;
use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;

/// The converters of a file's columns.
pub struct Conversion(Vec<Converter>);

/// The order of the dates whose separator suggests `usual`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct DateForm {
    pub(crate) usual: DateOrder,
    pub(crate) order: DateOrder,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Integer,
    /// With the digits after the point that it keeps, if they are limited.
    Number(Option<usize>),
    Date,
    Timestamp {
        has_zone: bool,
    },
    Other,
}

struct Converter {
    name: String,
    kind: Kind,
    /// `None`: commas may still turn out to be decimal.
    has_decimal_commas: Option<bool>,
    order: Option<DateOrder>,
    is_order_sure: bool,
    /// What the separator of the first date suggests.
    usual_order: Option<DateOrder>,
    settled_forms: Vec<DateForm>,
    is_exact: bool,
    /// The first date whose order, or number whose point, was guessed.
    guessed: Option<String>,
    /// The first value of which the column keeps only a part.
    cut: Option<String>,
    /// In a column with decimal commas, the first number such as `1.500`, and the first such as `0.125`.
    with_thousands_point: Option<String>,
    with_decimal_point: Option<String>,
}

impl Conversion {
    /// `may_have_commas`: the separator leaves commas free to be decimal. `sample`: the first rows, one text a column.
    pub fn new(
        columns: &[Column],
        reading: &Reading,
        may_have_commas: bool,
        sample: &[Vec<String>],
    ) -> Conversion {
        let kinds: Vec<Kind> = columns.iter().map(|column| Kind::of(&column.type_name)).collect();
        let values =
            |index: usize| sample.iter().filter_map(move |row| row.get(index)).map(|text| text.trim());
        let order_of = |index: usize| {
            let is_of_dates = matches!(kinds[index], Kind::Date | Kind::Timestamp { .. });
            values(index).filter(|_| is_of_dates).find_map(|text| LocalDate::parse(text)?.evident_order())
        };
        let is_of_numbers = |index: &usize| matches!(kinds[*index], Kind::Integer | Kind::Number(_));
        let file_has_commas =
            may_have_commas && (0..kinds.len()).filter(is_of_numbers).flat_map(values).any(has_decimal_comma);
        let usual_order =
            |index: usize| values(index).find_map(LocalDate::parse).map(|date| date.usual_order());
        let proved = Vec::from_iter(
            (0..kinds.len()).filter_map(|index| Some((order_of(index)?, usual_order(index)?))),
        );
        // 04/25/2024 in one column says nothing of 03.04.2024 in another.
        let borrowed_order = |index: usize| {
            proved
                .iter()
                .find(|(_, usual)| usual_order(index).is_none_or(|own| own == *usual))
                .map(|(order, _)| *order)
        };
        let converter = |(index, column): (usize, &Column)| {
            let has_points =
                values(index).any(|text| text.contains('.') && from_decimal_comma(text).is_none());
            let found = match () {
                () if reading.has_decimal_commas || file_has_commas && !has_points => Some(true),
                () if may_have_commas => None,
                () => Some(false),
            };
            let order = reading.date_order.or_else(|| order_of(index)).or_else(|| borrowed_order(index));
            let (name, has_decimal_commas) = (column.name.clone(), column.has_decimal_commas.or(found));
            Converter {
                name,
                kind: kinds[index],
                has_decimal_commas,
                order,
                is_order_sure: order.is_some(),
                usual_order: None,
                settled_forms: Vec::new(),
                is_exact: false,
                guessed: None,
                cut: None,
                with_thousands_point: None,
                with_decimal_point: None,
            }
        };
        Conversion(columns.iter().enumerate().map(converter).collect())
    }

    /// For texts that a program wrote: no point stands before thousands. It still notes what a column cuts.
    pub fn exact(columns: &[Column]) -> Conversion {
        let mut conversion = Conversion::new(columns, &Reading::default(), false, &[]);
        conversion.0.iter_mut().for_each(|it| it.is_exact = true);
        conversion
    }

    /// Tells it how other files have written a column's dates.
    pub(crate) fn settle_dates(&mut self, index: usize, forms: Vec<DateForm>) {
        self.0[index].settled_forms = forms;
    }

    /// How a column's dates are read, once it has had one that is not in the ISO form.
    pub(crate) fn date_form(&self, index: usize) -> Option<DateForm> {
        let converter = &self.0[index];
        Some(DateForm { usual: converter.usual_order?, order: converter.order? })
    }

    /// Known once a column with decimal commas has had a number with only a point.
    pub(crate) fn is_point_before_thousands(&self, index: usize) -> Option<bool> {
        let Converter { with_thousands_point, with_decimal_point, .. } = &self.0[index];
        with_thousands_point.as_ref().or(with_decimal_point.as_ref()).map(|_| with_thousands_point.is_some())
    }

    /// The text that column `index` is given for a value.
    ///
    /// # Errors
    /// The value contradicts how the column was read so far.
    #[inline]
    pub fn convert<'t>(&mut self, index: usize, text: &'t str) -> Result<Cow<'t, str>> {
        let converter = &mut self.0[index];
        match converter.kind {
            Kind::Integer | Kind::Number(_) if !text.bytes().any(|it| matches!(it, b',' | b'.')) => {
                Ok(text.into())
            }
            Kind::Number(scale) if converter.has_decimal_commas == Some(false) && fits_scale(text, scale) => {
                Ok(text.into())
            }
            Kind::Integer | Kind::Number(_) => converter.number(text).map(Cow::Owned),
            Kind::Date | Kind::Timestamp { .. } => converter.date(text),
            Kind::Other => Ok(text.into()),
        }
    }

    /// Whether a value of this column stays as it is, if it has no point and no comma.
    #[inline]
    pub(super) fn keeps_plain_values(&self, index: usize) -> bool {
        !matches!(self.0[index].kind, Kind::Date | Kind::Timestamp { .. })
    }

    /// The first value of which a column keeps only a part.
    pub fn cut(&self, index: usize) -> Option<&str> {
        self.0[index].cut.as_deref()
    }

    /// What people should know, once all rows are converted.
    pub fn notes(&self, reading: &Reading) -> Vec<String> {
        let mut notes = Vec::new();
        for Converter { name, order, is_order_sure, guessed, cut, has_decimal_commas, .. } in &self.0 {
            match (guessed, order) {
                (Some(value), Some(order))
                    if LocalDate::parse(value).is_some()
                        && (!is_order_sure || *order == DateOrder::Dmy)
                        && reading.date_order.is_none() =>
                {
                    let first = order.first();
                    notes.push(format!("column {name} has the date {value}, which was read with the {first} first (--date-order says dmy, mdy or ymd)"));
                }
                (Some(value), _) if *has_decimal_commas == Some(true) && !reading.has_decimal_commas => {
                    let reading = if value.contains(',') {
                        "comma was read as a decimal comma"
                    } else {
                        "point was read as standing before thousands"
                    };
                    notes.push(format!("column {name} has {value}, whose {reading}"));
                }
                _ => {}
            }
            notes.extend(
                cut.iter()
                    .map(|value| format!("column {name} has {value}, of which its type keeps only a part")),
            );
        }
        notes
    }
}

/// Whether no more than `scale` characters follow a number's point.
fn fits_scale(text: &str, scale: Option<usize>) -> bool {
    scale.is_none_or(|scale| text.bytes().rev().take(scale + 1).any(|it| it == b'.'))
}

impl Kind {
    fn of(type_name: &str) -> Kind {
        let name = type_name.to_ascii_lowercase();
        let scale = || {
            Some(
                name.split_once('(')?
                    .1
                    .trim_end_matches(')')
                    .split_once(',')
                    .map_or(Some(0), |it| it.1.trim().parse().ok()),
            )
            .flatten()
        };
        match name.split(['(', ' ']).next().unwrap_or_default() {
            _ if name.ends_with(']') => Kind::Other,
            "smallint" | "integer" | "bigint" | "int" | "int2" | "int4" | "int8" => Kind::Integer,
            "numeric" | "decimal" => Kind::Number(scale()),
            "double" | "real" | "float" | "float4" | "float8" | "money" => Kind::Number(None),
            "date" => Kind::Date,
            "timestamp" | "timestamptz" => {
                Kind::Timestamp { has_zone: name.contains("tz") || name.contains("with time") }
            }
            _ => Kind::Other,
        }
    }
}

impl Converter {
    fn number(&mut self, text: &str) -> Result<String> {
        if self.has_decimal_commas.is_none() && self.guessed.is_none() && has_decimal_comma(text) {
            self.has_decimal_commas = Some(true);
        }
        let plain = (self.has_decimal_commas == Some(true)).then(|| from_decimal_comma(text)).flatten();
        if plain.is_none()
            && self.has_decimal_commas.is_none()
            && text.contains(',')
            && from_decimal_comma(text).is_some()
        {
            let message = format!("the comma of {text} may be decimal or stand before thousands");
            return Err(self.refuse(
                SqlState::INVALID_TEXT_REPRESENTATION,
                &message,
                "--decimal-comma says that it is decimal.",
            ));
        }
        if self.has_decimal_commas == Some(true) && !text.contains(',') {
            self.observe_point(text, plain.is_some())?;
        }
        let is_doubtful = !self.is_exact && plain.is_none() && is_ambiguous(text, '.');
        if plain.is_some() || is_doubtful && self.has_decimal_commas.is_none() {
            self.guessed.get_or_insert_with(|| text.to_string());
        }
        let mut number = plain.unwrap_or_else(|| text.to_string());
        let Some((whole, fraction)) = number.split_once('.').filter(|(_, fraction)| digits_only(fraction))
        else {
            return Ok(number);
        };
        match (self.kind, fraction.trim_end_matches('0').len()) {
            // pandas writes integers so in a column that has a NULL; but 1.000 may be a thousand.
            (Kind::Integer, 0) if !is_doubtful => number.truncate(whole.len()),
            (Kind::Number(Some(scale)), digit_count) if digit_count > scale => {
                self.cut.get_or_insert_with(|| text.to_string());
            }
            _ => {}
        }
        Ok(number)
    }

    /// Errors: 22P02 once a point has had both meanings.
    fn observe_point(&mut self, text: &str, is_before_thousands: bool) -> Result<()> {
        let first =
            if is_before_thousands { &mut self.with_thousands_point } else { &mut self.with_decimal_point };
        first.get_or_insert_with(|| text.to_string());
        let (Some(grouped), Some(fraction)) = (&self.with_thousands_point, &self.with_decimal_point) else {
            return Ok(());
        };
        let message = format!(
            "it has decimal commas, but the point of {grouped} may be decimal as that of {fraction} is"
        );
        Err(self.refuse(
            SqlState::INVALID_TEXT_REPRESENTATION,
            &message,
            "Read the column as text, or each file alone.",
        ))
    }

    fn date<'t>(&mut self, text: &'t str) -> Result<Cow<'t, str>> {
        let iso = match LocalDate::parse(text) {
            None => Cow::Borrowed(text),
            Some(date) => {
                let usual = *self.usual_order.get_or_insert(date.usual_order());
                if let Some(form) = self.settled_forms.iter().find(|form| form.usual == usual) {
                    self.order = Some(form.order);
                    self.is_order_sure = true;
                }
                let evident = date.evident_order();
                if !self.is_order_sure
                    && evident.is_some()
                    && (self.guessed.is_none() || self.order == evident)
                {
                    (self.order, self.is_order_sure) = (evident, true);
                }
                if date.is_ambiguous() {
                    self.guessed.get_or_insert_with(|| text.to_string());
                }
                let order = *self.order.get_or_insert(date.usual_order());
                let message =
                    || format!("{text} is no date with the {} first, as the column was read", order.first());
                date.to_iso(order).map(Cow::Owned).ok_or_else(|| {
                    self.refuse(
                        SqlState::DATETIME_FIELD_OVERFLOW,
                        &message(),
                        "--date-order says dmy, mdy or ymd.",
                    )
                })?
            }
        };
        if self.cut.is_none() && iso.len() > "2024-01-01".len() && self.cuts(&iso) {
            self.cut = Some(text.to_string());
        }
        Ok(iso)
    }

    /// Whether the column drops a time of day, or a zone.
    fn cuts(&self, iso: &str) -> bool {
        let is_not_zero = |part: &str| part.contains(|c| matches!(c, '1'..='9'));
        let time = iso.get("2024-01-01".len()..).unwrap_or_default();
        match self.kind {
            Kind::Date => {
                matches!(ColumnType::of(iso), ColumnType::Timestamp | ColumnType::TimestampTz)
                    && is_not_zero(time)
            }
            Kind::Timestamp { has_zone: false } => {
                time.bytes()
                    .position(|it| matches!(it, b'+' | b'-'))
                    .is_some_and(|at| is_not_zero(&time[at..]))
                    && ColumnType::of(iso) == ColumnType::TimestampTz
            }
            _ => false,
        }
    }

    fn refuse(&self, code: SqlState, message: &str, hint: &str) -> Error {
        let message = format!("column {}: {message}", self.name);
        Error::new(code, message).with_hint(hint)
    }
}
