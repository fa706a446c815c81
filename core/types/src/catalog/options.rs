//! The storage parameters of tables and indexes: `WITH (name = value, …)`.
//!
//! A name and a value are interpreted once, when a statement or the codec sets them. The text and the order are kept too, because
//! `reloptions` shows both as they were written.

use crate::datum::Datum;
use crate::names::quoted;
use crate::{SqlType, civil, text};

/// What a parameter may be set on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterScope {
    /// A table, whose partitions inherit it.
    Table,
    MaterializedView,
    VectorIndex,
    BrinIndex,
    /// A hypertable, a chunk or a continuous aggregate.
    TimeSeries,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterType {
    Switch,
    Number,
    /// Seconds, or a whole number with a unit, such as `12h`.
    Duration,
    Interval,
    /// A length of a hypertable's time: an interval, or a number for integer time.
    Span,
    Timestamp,
    /// Names of columns with commas between them.
    Columns,
    Text,
}

macro_rules! parameters {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $scope:ident, $ty:ident;)*) => {
        /// A parameter that Orrery acts on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Parameter { $($(#[$doc])* $variant,)* }

        impl Parameter {
            pub fn named(name: &str) -> Option<Parameter> {
                match name { $($name => Some(Parameter::$variant),)* _ => None }
            }

            pub fn name(self) -> &'static str {
                match self { $(Parameter::$variant => $name,)* }
            }

            pub fn scope(self) -> ParameterScope {
                match self { $(Parameter::$variant => ParameterScope::$scope,)* }
            }

            pub fn ty(self) -> ParameterType {
                match self { $(Parameter::$variant => ParameterType::$ty,)* }
            }
        }
    };
}

parameters! {
    Layout = "layout", Table, Text;
    Tier = "tier", Table, Text;
    /// For how long old versions of rows are kept.
    History = "history", Table, Duration;
    /// For how long changes are kept for change streams.
    Changes = "changes", Table, Duration;
    Incremental = "incremental", MaterializedView, Switch;
    M = "m", VectorIndex, Number;
    EfConstruction = "ef_construction", VectorIndex, Number;
    Lists = "lists", VectorIndex, Number;
    Quantizer = "quantizer", VectorIndex, Text;
    PagesPerRange = "pages_per_range", BrinIndex, Number;
    Hypertable = "timescaledb.hypertable", TimeSeries, Switch;
    /// The materialized view is a continuous aggregate.
    Continuous = "timescaledb.continuous", TimeSeries, Switch;
    /// The length of new chunks.
    ChunkInterval = "timescaledb.chunk_interval", TimeSeries, Span;
    /// This and the next two say how a table becomes a hypertable, and are not stored.
    PartitionColumn = "timescaledb.partition_column", TimeSeries, Text;
    DefaultIndexes = "timescaledb.create_default_indexes", TimeSeries, Switch;
    MigrateData = "timescaledb.migrate_data", TimeSeries, Switch;
    /// The full name of the function that tells the present in integer time.
    IntegerNow = "timescaledb.integer_now_func", TimeSeries, Text;
    /// When a chunk was made, in microseconds since 1970.
    Created = "timescaledb.created", TimeSeries, Number;
    DropAfter = "timescaledb.drop_after", TimeSeries, Span;
    DropCreatedBefore = "timescaledb.drop_created_before", TimeSeries, Interval;
    RetentionSchedule = "timescaledb.retention_schedule", TimeSeries, Interval;
    RetentionStart = "timescaledb.retention_start", TimeSeries, Timestamp;
    MoveAfter = "timescaledb.move_after", TimeSeries, Span;
    TieringSchedule = "timescaledb.tiering_schedule", TimeSeries, Interval;
    Compress = "timescaledb.compress", TimeSeries, Switch;
    SegmentBy = "timescaledb.compress_segmentby", TimeSeries, Columns;
    OrderBy = "timescaledb.compress_orderby", TimeSeries, Columns;
    CompressChunkInterval = "timescaledb.compress_chunk_time_interval", TimeSeries, Text;
    CompressAfter = "timescaledb.compress_after", TimeSeries, Span;
    CompressCreatedBefore = "timescaledb.compress_created_before", TimeSeries, Interval;
    CompressionSchedule = "timescaledb.compression_schedule", TimeSeries, Interval;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OptionName {
    Known(Parameter),
    /// One of PostgreSQL's that has no effect here, such as `fillfactor`.
    Inert(String),
}

impl OptionName {
    pub fn parse(name: &str) -> OptionName {
        Parameter::named(name).map_or_else(|| OptionName::Inert(name.to_owned()), OptionName::Known)
    }

    pub fn as_str(&self) -> &str {
        match self {
            OptionName::Known(parameter) => parameter.name(),
            OptionName::Inert(name) => name,
        }
    }

    pub fn parameter(&self) -> Option<Parameter> {
        if let OptionName::Known(parameter) = self { Some(*parameter) } else { None }
    }

    pub fn is_for(&self, scope: ParameterScope) -> bool {
        self.parameter().is_some_and(|parameter| parameter.scope() == scope)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Value {
    Switch(bool),
    /// Times and their lengths are in microseconds.
    Number(i128),
}

impl Value {
    /// `None` for a type whose value is its text, and for a text that the schema change has yet to normalise or refuse.
    fn parse(written: &str, ty: ParameterType) -> Option<Value> {
        let micros = |ty: SqlType| match text::parse(written, ty) {
            Ok(Datum::Interval(length)) => Some(civil::interval_key(length)),
            Ok(Datum::Timestamptz(time)) => Some(time.into()),
            _ => None,
        };
        let whole = written.parse::<i128>().ok();
        let number = match ty {
            ParameterType::Switch => return text::parse_bool(written).map(Value::Switch),
            ParameterType::Number => whole.or_else(|| Some(written.parse::<f64>().ok()? as i128)),
            ParameterType::Duration => duration_micros(written).map(i128::from),
            ParameterType::Interval => micros(SqlType::Interval),
            ParameterType::Span => whole.or_else(|| micros(SqlType::Interval)),
            ParameterType::Timestamp => micros(SqlType::Timestamptz),
            ParameterType::Columns | ParameterType::Text => None,
        };
        number.map(Value::Number)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageOption {
    pub name: OptionName,
    /// The value as it was written.
    pub text: String,
    value: Option<Value>,
}

impl StorageOption {
    fn reloption(&self) -> String {
        format!("{}={}", self.name.as_str(), self.text)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageOptions(Vec<StorageOption>);

/// Options to set; one without a value is reset.
pub type OptionChanges = Vec<(OptionName, Option<String>)>;

impl StorageOptions {
    pub fn iter(&self) -> impl Iterator<Item = &StorageOption> {
        self.0.iter()
    }

    fn find(&self, parameter: Parameter) -> Option<&StorageOption> {
        self.iter().find(|option| option.name.parameter() == Some(parameter))
    }

    pub fn has(&self, parameter: Parameter) -> bool {
        self.find(parameter).is_some()
    }

    pub fn text(&self, parameter: Parameter) -> Option<&str> {
        self.find(parameter).map(|option| option.text.as_str())
    }

    pub fn switch(&self, parameter: Parameter) -> Option<bool> {
        debug_assert_eq!(parameter.ty(), ParameterType::Switch);
        if let Value::Switch(is_on) = self.find(parameter)?.value? { Some(is_on) } else { None }
    }

    pub fn is_on(&self, parameter: Parameter) -> bool {
        self.switch(parameter) == Some(true)
    }

    /// A count, or microseconds.
    pub fn number<N: TryFrom<i128>>(&self, parameter: Parameter) -> Option<N> {
        if let Value::Number(number) = self.find(parameter)?.value? { number.try_into().ok() } else { None }
    }

    /// `None` removes the option.
    pub fn set(&mut self, parameter: Parameter, value: Option<&str>) {
        self.change(&[(OptionName::Known(parameter), value.map(str::to_owned))]);
    }

    pub fn change(&mut self, changes: &[(OptionName, Option<String>)]) {
        for (name, text) in changes {
            // As in PostgreSQL, an option that is set again moves to the end.
            self.retain(|other| other != name);
            if let Some(text) = text {
                let value = name.parameter().and_then(|parameter| Value::parse(text, parameter.ty()));
                self.0.push(StorageOption { name: name.clone(), text: text.clone(), value });
            }
        }
    }

    pub fn retain(&mut self, is_kept: impl Fn(&OptionName) -> bool) {
        self.0.retain(|option| is_kept(&option.name));
    }

    pub fn sort(&mut self) {
        self.0.sort_by_cached_key(StorageOption::reloption);
    }

    /// Each as `name=value`.
    pub fn reloptions(&self) -> Vec<String> {
        self.iter().map(StorageOption::reloption).collect()
    }

    /// The clause with a blank before it, or nothing.
    pub fn clause(&self) -> String {
        self.list_after(" WITH ")
    }

    /// The options in parentheses after `prefix`, or nothing.
    pub fn list_after(&self, prefix: &str) -> String {
        let shown = |option: &StorageOption| match quoted(&option.text) == option.text {
            true => option.reloption(),
            false => format!("{}='{}'", option.name.as_str(), option.text.replace('\'', "''")),
        };
        let all: Vec<String> = self.iter().map(shown).collect();
        if all.is_empty() { String::new() } else { format!("{prefix}({})", all.join(", ")) }
    }
}

/// Reads a [`ParameterType::Duration`].
pub fn duration_micros(value: &str) -> Option<u64> {
    let digit_count = value.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = value.split_at(digit_count);
    let seconds = match unit.trim() {
        "" | "s" | "second" | "seconds" => 1,
        "min" | "minute" | "minutes" => 60,
        "h" | "hour" | "hours" => 3600,
        "d" | "day" | "days" => 86_400,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(seconds * 1_000_000)
}
