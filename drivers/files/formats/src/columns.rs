//! The Arrow columns of a file as columns of SQL: their types, and their values.

use crate::decimals::Scales;
use crate::parquet_schema::{INTERVAL_MARK, JSON_MARK, extension_of};
use crate::values;
use arrow_array::ArrayRef;
use arrow_schema::{DataType, Field as ArrowField, IntervalUnit, Schema};
use orrery_arrow::{TYPE_KEY, column_in, item_of, sql_type};
use orrery_base::{Error, Result};
use orrery_files::cast_column;
use orrery_files::text::error::in_place;
use orrery_parse::ast::ExprKind;
use orrery_plan::Field;
use orrery_types::SqlType;
use orrery_types::text::FormatSettings;

/// Deeper types would take much stack to convert.
pub(crate) const DEPTH_MAX: usize = 64;

/// See the module.
pub(crate) struct Columns {
    pub(crate) file_name: String,
    pub(crate) fields: Vec<Field>,
    /// The type that each column is converted to first, or why there is none.
    plain: Vec<Result<SqlType>>,
    scales: Vec<Option<Scales>>,
    truncates_nanoseconds: bool,
}

impl Columns {
    pub(crate) fn of(schema: &Schema, file_name: &str, truncates_nanoseconds: bool) -> Columns {
        let plain: Vec<_> = schema.fields().iter().map(|it| plain_type(it)).collect();
        let field = |(field, plain): (&arrow_schema::FieldRef, &Result<SqlType>)| {
            let ty =
                plain.as_ref().map_or(SqlType::Unknown, |plain| marked_type(field, *plain).unwrap_or(*plain));
            Field { name: field.name().clone(), ty }
        };
        let fields = schema.fields().iter().zip(&plain).map(field).collect();
        let scales = schema.fields().iter().map(|field| Scales::of(field)).collect();
        Columns { file_name: file_name.to_owned(), fields, plain, scales, truncates_nanoseconds }
    }

    /// Errors: 0A000.
    pub(crate) fn plain(&self, place: usize) -> Result<SqlType> {
        self.plain[place].clone().map_err(|error| in_place(&error, &format!("{}: ", self.file_name)))
    }

    /// The values of a column as `ty`. Errors name the column, after `part`.
    pub(crate) fn convert(
        &self,
        (place, ty): (usize, SqlType),
        array: &ArrayRef,
        part: &str,
        settings: FormatSettings,
    ) -> Result<ArrayRef> {
        let is_list = item_of(array.data_type()).is_some();
        let plain = match self.plain(place)? {
            // The text of a vector is a JSON array too.
            _ if is_list && (matches!(ty, SqlType::Json | SqlType::Jsonb) || ty.vector().is_some()) => {
                SqlType::Jsonb
            }
            plain => plain,
        };
        let convert = || {
            let array = values::checked(array, plain, self.truncates_nanoseconds)?;
            let column = column_in(&array, plain)?;
            let Some(scales) = &self.scales[place] else { return cast_column(column, plain, ty, settings) };
            let numbers = cast_column(column, plain, SqlType::Numeric, settings)?;
            cast_column(scales.restore(&numbers)?, SqlType::Numeric, ty, settings)
        };
        convert().map_err(|error| in_place(&error, &format!("{part}, column {}: ", self.fields[place].name)))
    }
}

/// [`values::checked`] rewrites the columns that [`sql_type`] does not take.
fn plain_type(field: &ArrowField) -> Result<SqlType> {
    match field.data_type() {
        DataType::Interval(IntervalUnit::YearMonth | IntervalUnit::DayTime) => Ok(SqlType::Interval),
        _ if extension_of(field) == Some(INTERVAL_MARK) => Ok(SqlType::Interval),
        DataType::Decimal256(..) => Ok(SqlType::Text),
        other if is_convertible(field, 0) => sql_type(field).map_err(|_| refusal(field, other)),
        other => Err(refusal(field, other)),
    }
}

fn is_convertible(field: &ArrowField, depth: usize) -> bool {
    let inner = |it: &ArrowField| depth < DEPTH_MAX && is_convertible(it, depth + 1);
    match field.data_type() {
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::Map(item, _) => inner(item),
        DataType::Struct(members) => members.iter().all(|it| inner(it)),
        DataType::Dictionary(_, values) => inner(&ArrowField::new("", (**values).clone(), true)),
        _ => extension_of(field) != Some(INTERVAL_MARK) && sql_type(field).is_ok(),
    }
}

fn refusal(field: &ArrowField, ty: &DataType) -> Error {
    let shown = ty.to_string().replace("FixedSizeBinary(12)", "interval");
    Error::unsupported(format!(
        "column \"{}\" of type {}",
        field.name(),
        shown.chars().take(200).collect::<String>()
    ))
}

/// The type that a column of texts stands for.
fn marked_type(field: &ArrowField, plain: SqlType) -> Option<SqlType> {
    // Files of one query may have different scales.
    let was_numeric =
        field.data_type().is_numeric() && field.metadata().get(TYPE_KEY) == Some(&SqlType::Numeric.name());
    if was_numeric || matches!(field.data_type(), DataType::Decimal256(..)) {
        return Some(SqlType::Numeric);
    }
    if plain.element().unwrap_or(plain) != SqlType::Text {
        return None;
    }
    let named = field
        .metadata()
        .get(TYPE_KEY)
        .and_then(|name| orrery_parse::expression(&format!("null::{name}")).ok());
    match named.map(|it| it.kind) {
        Some(ExprKind::Cast { ty, .. }) if is_of_texts(ty.element().unwrap_or(ty)) => Some(ty),
        _ => (extension_of(field) == Some(JSON_MARK)).then_some(SqlType::Json),
    }
}

/// Whether Parquet has no type that holds all its values, so that they are written as texts.
pub(crate) fn is_of_texts(ty: SqlType) -> bool {
    matches!(
        ty,
        SqlType::Numeric | SqlType::Interval | SqlType::Json | SqlType::Jsonb | SqlType::TextBacked(_)
    )
}
