//! The named options of the functions that read files, under DuckDB's names.

use crate::text::dates::DateOrder;
use crate::text::options::Reading;
use orrery_base::{Error, Result, SqlState};
use orrery_plan::external::{FileFormat, FileOption};

/// Rows of a text by which its types are judged.
const SAMPLE_ROW_COUNT: u64 = 20_480;
const RECORD_BYTES_MAX: usize = 16 << 20;

/// What a statement says of its files.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) reading: Reading,
    pub(crate) sample_row_count: u64,
    /// Other names for the first columns.
    pub(crate) names: Vec<String>,
    pub(crate) is_all_text: bool,
    /// Not said but detected: see [`crate::Source::comma_columns`].
    pub(crate) comma_columns: Vec<String>,
    pub(crate) agreement: crate::agreement::Agreement,
    pub(crate) date_orders: crate::date_orders::DateOrders,
    /// Where the readers say what they assume.
    pub(crate) notices: std::sync::Arc<crate::notices::Notices>,
    /// The name of a column for the file's name.
    pub(crate) filename: Option<String>,
    pub(crate) unites_by_name: bool,
    /// `None`: if all paths have the same keys.
    pub(crate) is_partitioned: Option<bool>,
    pub(crate) keeps_case: bool,
    pub(crate) truncates_nanoseconds: bool,
}

impl Options {
    /// Errors: 22023 for a name or a value; 0A000.
    pub(crate) fn of(format: FileFormat, given: &[FileOption]) -> Result<Options> {
        let reading = Reading {
            keeps_empty_rows: true,
            record_bytes_max: Some(RECORD_BYTES_MAX),
            ..Reading::default()
        };
        let mut options = Options { reading, sample_row_count: SAMPLE_ROW_COUNT, ..Options::default() };
        for (place, option) in given.iter().enumerate() {
            if given[..place].iter().any(|it| it.name == option.name) {
                return Err(Error::new(
                    SqlState::SYNTAX_ERROR,
                    format!("option {} is given twice", option.name),
                ));
            }
            options.set(format, option)?;
        }
        let told = &options.reading.told;
        if told.delimiter.is_some()
            && [told.quote.flatten(), told.escape, told.comment].contains(&told.delimiter)
        {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                "the delimiter cannot also be the quote, the escape or the comment",
            ));
        }
        Ok(options)
    }

    fn set(&mut self, format: FileFormat, option: &FileOption) -> Result<()> {
        use FileFormat::{Arrow, Csv, Json, Parquet};
        let reading = &mut self.reading;
        match (option.name.as_str(), format) {
            ("filename", _) => {
                self.filename = match flag(option) {
                    Ok(is_wanted) => is_wanted.then(|| "filename".to_owned()),
                    Err(_) => Some(text(option)?.to_owned()),
                }
            }
            ("union_by_name", _) => self.unites_by_name = flag(option)?,
            ("hive_partitioning", _) => self.is_partitioned = Some(flag(option)?),
            ("keep_case", _) => self.keeps_case = flag(option)?,
            ("truncate_nanoseconds", Parquet | Arrow) => self.truncates_nanoseconds = flag(option)?,
            ("sample_size", Csv | Json) if text(option)? == "-1" => self.sample_row_count = u64::MAX,
            ("sample_size", Csv | Json) => self.sample_row_count = parse_count(option, 1)?,
            ("max_line_size" | "maximum_line_size", Csv) | ("maximum_object_size", Json) => {
                reading.record_bytes_max = Some(parse_count(option, 1)? as usize);
            }
            ("encoding", Csv | Json) => reading.encoding = Some(text(option)?.replace("latin-1", "latin1")),
            ("dateformat" | "date_format", Csv | Json) => reading.date_order = Some(date_order(option)?),
            ("compression", Csv | Json) => one_of(option, &["auto", "auto_detect", "gzip", "zstd", "none"])?,
            ("format", Json) => {
                one_of(option, &["auto", "array", "newline_delimited", "nd", "unstructured"])?
            }
            // What the other options leave open is always detected.
            ("auto_detect", Csv | Json) => flag(option).map(drop)?,
            ("ignore_errors", Csv | Json) if flag(option)? => {
                return Err(Error::unsupported("option ignore_errors")
                    .with_hint("Read the columns with all_varchar = true, and cast those rows that fit."));
            }
            ("ignore_errors", Csv | Json) => {}
            (_, Csv) => return self.set_of_csv(option),
            _ => return Err(unknown(option, format)),
        }
        Ok(())
    }

    fn set_of_csv(&mut self, option: &FileOption) -> Result<()> {
        let reading = &mut self.reading;
        match option.name.as_str() {
            "delim" | "sep" | "delimiter" => {
                reading.told.delimiter =
                    Some(character(option)?.ok_or_else(|| invalid_option(option, "one character"))?);
            }
            "header" => reading.told.has_names = Some(flag(option)?),
            "skip" => reading.told.skip = Some(parse_count(option, 0)?),
            "quote" => reading.told.quote = Some(character(option)?),
            // A doubled quote is one quote in any case.
            "escape" => reading.told.escape = character(option)?.filter(|it| *it != b'"'),
            "comment" => reading.told.comment = character(option)?,
            "nullstr" | "null" => reading.null = Some(text(option)?.to_owned()),
            "null_padding" => reading.pads_rows = flag(option)?,
            "decimal_separator" => {
                one_of(option, &[".", ","])?;
                reading.has_decimal_commas = text(option)? == ",";
            }
            "all_varchar" => self.is_all_text = flag(option)?,
            "names" | "column_names" => self.names.clone_from(&option.values),
            _ => return Err(unknown(option, FileFormat::Csv)),
        }
        Ok(())
    }
}

/// 22023, with what the option takes.
pub fn invalid_option(option: &FileOption, takes: &str) -> Error {
    let message = format!("option {} takes {takes}, not \"{}\"", option.name, option.values.join(", "));
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// A whole number. Errors: 22023.
pub fn parse_count(option: &FileOption, least: u64) -> Result<u64> {
    let count = text(option)?.parse().ok().filter(|it| *it >= least);
    count.ok_or_else(|| invalid_option(option, &format!("a whole number from {least} on")))
}

fn unknown(option: &FileOption, format: FileFormat) -> Error {
    Error::new(
        SqlState::INVALID_PARAMETER_VALUE,
        format!("there is no option {} for {} files", option.name, format.name()),
    )
}

fn text(option: &FileOption) -> Result<&str> {
    match &option.values[..] {
        [one] => Ok(one),
        _ => Err(invalid_option(option, "one value")),
    }
}

fn flag(option: &FileOption) -> Result<bool> {
    orrery_types::text::parse_bool(text(option)?).ok_or_else(|| invalid_option(option, "true or false"))
}

fn one_of(option: &FileOption, words: &[&str]) -> Result<()> {
    let is_known = words.contains(&text(option)?.to_ascii_lowercase().as_str());
    is_known
        .then_some(())
        .ok_or_else(|| invalid_option(option, &format!("one of \"{}\"", words.join("\", \""))))
}

/// `None` for the empty text.
fn character(option: &FileOption) -> Result<Option<u8>> {
    match text(option)?.as_bytes() {
        [] => Ok(None),
        b"\\t" => Ok(Some(b'\t')),
        [one] if !matches!(one, b'\n' | b'\r') => Ok(Some(*one)),
        _ => Err(invalid_option(option, "one ASCII character")),
    }
}

/// Of a format such as `%d/%m/%Y`, only the order counts.
fn date_order(option: &FileOption) -> Result<DateOrder> {
    let letters = text(option)?.replace(['%', '/', '.', '-'], "").to_ascii_lowercase();
    DateOrder::named(&letters)
        .ok_or_else(|| invalid_option(option, "day, month and year in numbers, as %d/%m/%Y"))
}
