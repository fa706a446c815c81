//! What form a file has: separator, line ends, lines above the names, whether there are names at all. Judged by its beginning, unless
//! the user says it.
//!
//! It errs on the side of asking: where the beginning can be read in two ways, it is refused with the option that says which.

use super::csv::{Dialect, Field, Reader};
use super::error::{ReadError, Result};
use super::groups;
use super::infer::{ColumnType, is_year};
use super::numbers::has_decimal_comma;

/// What the user said.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// Between fields.
    pub delimiter: Option<u8>,
    /// Lines to leave out at the beginning.
    pub skip: Option<u64>,
    /// Whether the first line after them names the columns.
    pub has_names: Option<bool>,
    /// See [`Dialect`] for these.
    pub quote: Option<Option<u8>>,
    pub escape: Option<u8>,
    pub comment: Option<u8>,
    /// It is a sheet, in which exactly the texts stand in quotes.
    pub has_typed_cells: bool,
    /// The first file of the same set. A file whose records are as wide has its separator, and no names if that has none.
    pub precedent: Option<Layout>,
}

/// The form of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// How fields are kept apart.
    pub dialect: Dialect,
    /// Lines before the first that counts.
    pub skip: u64,
    /// Records from there on that group the columns; the names are below them.
    pub group_count: usize,
    /// Whether the next one names the columns.
    pub has_names: bool,
    /// How many fields most records have.
    pub width: usize,
    /// All fields stand in quotes.
    pub all_quoted: bool,
    /// What was assumed, where it is not the usual.
    pub notes: Vec<String>,
}

const DELIMITERS: [u8; 4] = *b",;\t|";
/// Records that are looked at.
const RECORD_COUNT_MAX: usize = 200;
/// Records that may are above the names.
const TITLE_COUNT_MAX: usize = 20;

struct Record {
    line: u64,
    fields: Vec<Field>,
}

impl Record {
    fn present_count(&self) -> usize {
        let all_quoted = self.is_all_quoted();
        self.fields.iter().filter(|field| !field.is_absent(all_quoted)).count()
    }

    fn is_all_quoted(&self) -> bool {
        self.fields.iter().all(|field| field.is_quoted)
    }

    /// Or dates, or the like.
    fn has_numbers(&self) -> bool {
        self.fields.iter().any(|field| ColumnType::of(field.text.trim()) != ColumnType::Text)
    }

    fn has_only_text(&self) -> bool {
        self.fields
            .iter()
            .all(|field| !field.is_absent(true) && ColumnType::of(field.text.trim()) == ColumnType::Text)
    }
}

/// Judges the `sample` of a file; `is_whole`: there is no more.
///
/// # Errors
/// Two separators would do.
pub fn judge(sample: &[u8], is_whole: bool, told: &Told, name: &str) -> Result<Layout> {
    let line_end = line_end(sample);
    let mut skip = told.skip.unwrap_or(0);
    let mut sample = after_lines(sample, line_end, skip);
    let mut delimiter = told.delimiter;
    let mut notes = Vec::new();
    if let Some(said) = said_by_excel(sample) {
        // Excel's own line, for Excel.
        delimiter = delimiter.or(Some(said));
        (sample, skip) = (after_lines(sample, line_end, 1), skip + 1);
    }
    let mut dialect = guess_dialect(sample, is_whole, delimiter, line_end, told, name)?;
    let delimiter = dialect.delimiter;
    if dialect.record_width.is_some() {
        let comment_count = leading_comment_count(sample, is_whole, dialect, told);
        sample = after_lines(sample, line_end, comment_count);
        skip += comment_count;
        match comment_count > 0 || sample.split(|byte| *byte == line_end).any(|line| dialect.is_comment(line))
        {
            true => notes.push("comments that begin with # were left out (--skip 0 keeps them)".into()),
            false => dialect = Dialect { comment: None, record_width: None, ..dialect },
        }
    }
    if delimiter != b',' && told.delimiter.is_none() {
        notes.push(format!("separated by {}", shown(delimiter)));
    }
    let records = records(sample, is_whole, dialect);
    notes.extend(quote_note(dialect, told, &records));
    let (width, _) = usual_width(&records);
    let is_told = told.skip.is_some() || told.has_names.is_some();
    let is_bare = told
        .precedent
        .as_ref()
        .is_some_and(|first| !first.has_names && first.skip == skip && first.width == width)
        && !begins_with_names(&records);
    let (title_count, begins_with_row) =
        if is_told || is_bare { (0, is_bare) } else { titles_or_rows(&records, width) };
    if told.delimiter.is_none()
        && delimiter == b','
        && title_count > 0
        && may_be_decimals(&records[title_count..])
    {
        let message = format!(
            "{name}: the commas may be decimal or may separate two columns: say --delimiter ';' or --delimiter ,"
        );
        return Err(ReadError::Usage(message));
    }
    let lines_before = skip;
    if let (Some(first), true) = (records.get(title_count), title_count > 0) {
        skip += first.line - 1;
        notes.push(match skip {
            1 => "line 1 is a title (--skip 0 keeps it)".to_string(),
            _ => format!("lines 1 to {skip} are a title (--skip 0 keeps them)"),
        });
    }
    let group_count = match told.has_names {
        Some(_) => 0,
        None if begins_with_row => 0,
        None => group_count(&records[title_count..], lines_before, &mut notes),
    };
    let first_index = title_count + group_count;
    let has_names = told.has_names.unwrap_or_else(|| {
        let has_names = group_count > 0
            || !begins_with_row && records.get(first_index).is_none_or(|first| !looks_like_data(first, &records[first_index + 1..]));
        if !has_names {
            notes.push("the first line looks like data, so the columns have no names (--header says that it has them)".into());
        }
        has_names
    });
    if told.has_names.is_none() && told.skip.is_none() && has_names && width == 2 {
        notes.extend(doubt_of_title(&records[first_index..], lines_before));
    }
    let all_quoted = told.has_typed_cells || records.iter().all(Record::is_all_quoted);
    Ok(Layout { dialect, skip, group_count, has_names, width, all_quoted, notes })
}

/// The dialect has a `record_width` if lines that begin with `#` may be comments.
fn guess_dialect(
    sample: &[u8],
    is_whole: bool,
    delimiter: Option<u8>,
    line_end: u8,
    told: &Told,
    name: &str,
) -> Result<Dialect> {
    let lines = || sample.split(|byte| *byte == line_end).filter(|line| !line.trim_ascii().is_empty());
    let may_have_comments = told.comment.is_none()
        && told.skip.is_none()
        && delimiter != Some(b'#')
        && lines().any(|line| line.starts_with(b"#"))
        && lines().any(|line| !line.starts_with(b"#"));
    let width_in = |dialect: Dialect| {
        let (width, _) = usual_width(&records(sample, is_whole, dialect));
        width
    };
    let guess = |told: &Told| -> Result<Dialect> {
        let with = |delimiter: u8| dialect_of(sample, is_whole, delimiter, line_end, told);
        let precedent =
            told.precedent.as_ref().filter(|first| width_in(with(first.dialect.delimiter)) == first.width);
        Ok(with(match delimiter.or(precedent.map(|first| first.dialect.delimiter)) {
            Some(delimiter) => delimiter,
            None => guess_delimiter(sample, is_whole, line_end, told, name)?,
        }))
    };
    // The other lines decide what a record looks like.
    if may_have_comments && let Ok(dialect) = guess(&Told { comment: Some(b'#'), ..told.clone() }) {
        let width = width_in(dialect);
        let dialect = Dialect { record_width: Some(width), ..dialect };
        // Lines such as `#17,5` show that values begin with the sign. A single one may have the names.
        let has_fields =
            |line: &[u8]| line.iter().any(|byte| b",;\t|".contains(byte) || *byte == dialect.delimiter);
        let mut rows = lines().filter(|line| line.starts_with(b"#") && !is_prose(line) && has_fields(line));
        if rows.next().is_none_or(|line| width > 1 && !dialect.is_comment(line)) && rows.next().is_none() {
            return Ok(dialect);
        }
    }
    guess(told)
}

fn is_prose(line: &[u8]) -> bool {
    line.starts_with(b"# ") || line.starts_with(b"##") || line.trim_ascii() == b"#"
}

/// How many lines at the beginning are comments. One with as many fields as a record counts only above evident names:
/// NumPy writes the names as a comment, and a column may be called "# of items".
fn leading_comment_count(sample: &[u8], is_whole: bool, dialect: Dialect, told: &Told) -> u64 {
    let lines = || sample.split(|byte| *byte == dialect.line_end);
    let candidates = Vec::from_iter(lines().take_while(|line| is_prose(line) || dialect.is_comment(line)));
    let below = records(after_lines(sample, dialect.line_end, candidates.len() as u64), is_whole, dialect);
    if told.has_names != Some(false) && begins_with_names(&below) {
        return candidates.len() as u64;
    }
    candidates.iter().rposition(|line| dialect.is_comment(line)).map_or(0, |last| last as u64 + 1)
}

/// Whether the first record fits none of the columns of numbers, dates or the like below it, and there is such a column.
fn begins_with_names(records: &[Record]) -> bool {
    let Some((first, below)) = records.split_first() else { return false };
    let is_typed = |column: usize| type_of_column(below, column).is_some_and(|ty| ty != ColumnType::Text);
    let means_nothing =
        |text: &str| super::groups::NOTHING.iter().any(|mark| mark.eq_ignore_ascii_case(text.trim()));
    first.fields.iter().enumerate().any(|(column, field)| is_typed(column) && !field.is_absent(true))
        && !first.fields.iter().all(|field| means_nothing(&field.text))
        && !looks_like_data(first, below)
}

/// Whether each record could be one number with a decimal comma.
fn may_be_decimals(records: &[Record]) -> bool {
    records.iter().all(|record| match &record.fields[..] {
        [whole, fraction] => {
            !whole.is_quoted && has_decimal_comma(&format!("{},{}", whole.text, fraction.text))
        }
        [whole] => ColumnType::of(whole.text.trim()) != ColumnType::Text,
        _ => false,
    })
}

/// The first rows of a file, without its names.
pub fn sample_rows(sample: &[u8], is_whole: bool, layout: &Layout) -> Vec<Vec<String>> {
    let sample = after_lines(sample, layout.dialect.line_end, layout.skip);
    let (records, _) = read_records(sample, is_whole, layout.dialect, usize::MAX);
    let rows = records.into_iter().skip(layout.group_count + usize::from(layout.has_names));
    rows.map(|record| record.fields.into_iter().map(|field| field.text).collect()).collect()
}

/// Quotes enclose fields, as in CSV, unless the sample cannot be read so and can in another way.
fn dialect_of(sample: &[u8], is_whole: bool, delimiter: u8, line_end: u8, told: &Told) -> Dialect {
    let has_blanks = has_blanks(sample, delimiter);
    // Programs that separate by these mostly do so to need no quotes.
    let doubts_quotes = told.quote.is_none() && told.escape.is_none() && matches!(delimiter, b'\t' | b'|');
    let (quote, escape, comment) = (told.quote.unwrap_or(Some(b'"')), told.escape, told.comment);
    let usual = Dialect {
        delimiter,
        line_end,
        has_blanks,
        quote,
        escape,
        comment,
        record_width: None,
        doubts_quotes,
    };
    let reads = |dialect: &Dialect| read_records(sample, is_whole, *dialect, usize::MAX).1;
    if told.quote.is_some() || told.escape.is_some() || !sample.contains(&b'"') || reads(&usual) {
        return usual;
    }
    let escaped =
        sample.windows(2).any(|pair| pair == b"\\\"").then_some(Dialect { escape: Some(b'\\'), ..usual });
    let is_regular = |dialect: &Dialect| usual_width(&records(sample, is_whole, *dialect)).1 == 1000;
    let plain = Some(Dialect { quote: None, ..usual }).filter(|plain| doubts_quotes && is_regular(plain));
    escaped.into_iter().chain(plain).find(reads).unwrap_or(usual)
}

fn quote_note(dialect: Dialect, told: &Told, records: &[Record]) -> Option<String> {
    let fields = || records.iter().flat_map(|record| &record.fields);
    let is_mixed = || {
        fields().any(|field| field.is_quoted)
            && fields().any(|field| !field.is_quoted && field.text.contains('"'))
    };
    let note = match dialect {
        Dialect { quote: None, .. } if told.quote.is_none() => {
            "quotes are ordinary text (--quote '\"' says that they enclose fields)"
        }
        Dialect { escape: Some(_), .. } if told.escape.is_none() => "a backslash escapes quotes",
        Dialect { doubts_quotes: true, .. } if is_mixed() => {
            "quotes around fields were taken off (--quote none keeps them)"
        }
        _ => return None,
    };
    Some(note.to_string())
}

/// A delimiter for people.
pub fn shown(delimiter: u8) -> String {
    if delimiter == b'\t' { "tabs".to_string() } else { format!("\"{}\"", char::from(delimiter)) }
}

/// Walks what stands outside of quotes.
fn outside_quotes(sample: &[u8]) -> impl Iterator<Item = (usize, u8)> {
    let mut is_quoted = false;
    sample.iter().copied().enumerate().filter(move |(_, byte)| {
        is_quoted ^= *byte == b'"';
        !is_quoted
    })
}

fn line_end(sample: &[u8]) -> u8 {
    let mut returns = false;
    for (_, byte) in outside_quotes(sample) {
        match byte {
            b'\n' => return b'\n',
            b'\r' => returns = true,
            _ => {}
        }
    }
    if returns { b'\r' } else { b'\n' }
}

fn after_lines(sample: &[u8], line_end: u8, count: u64) -> &[u8] {
    let mut rest = sample;
    for _ in 0..count.min(sample.len() as u64) {
        rest = rest.iter().position(|byte| *byte == line_end).map_or(&[], |at| &rest[at + 1..]);
    }
    rest
}

/// `sep=;` in the first line.
fn said_by_excel(sample: &[u8]) -> Option<u8> {
    let line = sample.split(|byte| matches!(byte, b'\n' | b'\r')).next()?;
    let line = line.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")).unwrap_or(line);
    match line {
        [name @ .., b'=', delimiter] if name.eq_ignore_ascii_case(b"sep") => Some(*delimiter),
        _ => None,
    }
}

fn has_blanks(sample: &[u8], delimiter: u8) -> bool {
    let mut count = 0;
    for (at, byte) in outside_quotes(sample) {
        match sample.get(at + 1) {
            _ if byte != delimiter => {}
            Some(b' ') => count += 1,
            Some(b'"') => {}
            _ => return false,
        }
    }
    count > 1
}

fn records(sample: &[u8], is_whole: bool, dialect: Dialect) -> Vec<Record> {
    read_records(sample, is_whole, dialect, RECORD_COUNT_MAX).0
}

/// The first records, and whether none was broken. What is wrong with one is told when it is read.
fn read_records(sample: &[u8], is_whole: bool, dialect: Dialect, count_max: usize) -> (Vec<Record>, bool) {
    let mut rest = sample;
    let mut reader = Reader::new(&mut rest, "", dialect);
    let (mut records, mut is_sound) = (Vec::new(), true);
    while records.len() < count_max {
        match reader.next_record() {
            Ok(Some(fields)) => records.push(Record { line: reader.record_line(), fields }),
            end => {
                is_sound = end.is_ok();
                break;
            }
        }
    }
    // A sample may end in the middle of a record.
    let is_cut = !is_whole && rest.is_empty();
    if is_cut && records.len() > 1 {
        records.pop();
    }
    (records, is_sound || is_cut)
}

/// The number of fields that most records have, and how many of a thousand have it.
fn usual_width(records: &[Record]) -> (usize, usize) {
    let count = |width: usize| records.iter().filter(|record| record.fields.len() == width).count();
    let widths = records.iter().map(|record| record.fields.len());
    let usual = widths.max_by_key(|&width| (count(width), width)).unwrap_or(0);
    (usual, count(usual) * 1000 / records.len().max(1))
}

/// The separator by which most lines have the same number of fields, more than one.
fn guess_delimiter(sample: &[u8], is_whole: bool, line_end: u8, told: &Told, name: &str) -> Result<u8> {
    let mut found: Vec<(usize, u8)> = Vec::new();
    let mut record_count = 0;
    // A quote in the middle of a field shows that the field does not end where it should.
    let is_sound = |record: &&Record| {
        told.quote.is_some() || record.fields.iter().all(|field| field.is_quoted || !field.text.contains('"'))
    };
    for delimiter in DELIMITERS {
        let records = records(sample, is_whole, dialect_of(sample, is_whole, delimiter, line_end, told));
        let (width, share) = usual_width(&records);
        record_count = record_count.max(records.len());
        if width > 1 {
            // What cannot be read to its end by this separator counts by how far that went.
            found.push((share * records.iter().filter(is_sound).count(), delimiter));
        }
    }
    found.sort_by_key(|(share, _)| std::cmp::Reverse(*share));
    match found[..] {
        [] => Ok(b','),
        [(first, one), (second, other), ..] if first == second && record_count > 1 => {
            let (one, other) = (shown(one), shown(other));
            let message = format!(
                "{name}: the fields may be separated by {one} or by {other}: say which with --delimiter"
            );
            Err(ReadError::Usage(message))
        }
        [(_, delimiter), ..] => Ok(delimiter),
    }
}

/// How many records are a title, and whether the one after them is a row that only looks like one. Above names anything sparse is a
/// title. Where no names follow, a record whose values fit their columns is a row.
fn titles_or_rows(records: &[Record], width: usize) -> (usize, bool) {
    let count = title_count(records, width);
    let fits = |record: &Record, may_be_text: bool| {
        let fits = |(column, field): (usize, &Field)| match (
            ColumnType::of(field.text.trim()),
            type_of_column(&records[count..], column),
        ) {
            _ if field.is_absent(true) => true,
            (ColumnType::Text, below) => {
                may_be_text && record.fields.len() == width && below.is_none_or(|it| it == ColumnType::Text)
            }
            (of, below) => below.is_none_or(|below| {
                may_be_text && below == ColumnType::Text || below.join(of) != ColumnType::Text
            }),
        };
        record.present_count() > 0 && record.fields.iter().enumerate().all(fits)
    };
    let Some((next, below)) = records[count..].split_first() else { return (count, false) };
    // Without rows below it, a record cannot be compared.
    let has_no_names = looks_like_data(next, below) || below.is_empty() && next.has_numbers();
    let is_set_apart = |index: usize| {
        records[index + 1].present_count() == 0 || records[index + 1].line > records[index].line + 1
    };
    let first_row = (0..count).find(|&index| has_no_names && fits(&records[index], !is_set_apart(index)));
    first_row.map_or((count, false), |index| (index, true))
}

/// The type of a column's values; `None` if it has none.
fn type_of_column(records: &[Record], column: usize) -> Option<ColumnType> {
    let texts = records.iter().filter_map(|record| record.fields.get(column)).map(|field| field.text.trim());
    texts.filter(|text| !text.is_empty()).map(type_of_text).reduce(ColumnType::join)
}

/// A number with a decimal comma is no name either.
fn type_of_text(text: &str) -> ColumnType {
    if has_decimal_comma(text) { ColumnType::Double } else { ColumnType::of(text) }
}

/// Whether a record numbers the columns, as `,0,1` of pandas or `store,1,2,3` do, where it cannot be a row like those below.
fn numbers_columns(first: &Record, below: &[Record]) -> bool {
    let texts: Vec<&str> = first.fields.iter().map(|field| field.text.trim()).collect();
    let label_count = texts.iter().take_while(|text| ColumnType::of(text) == ColumnType::Text).count();
    let counts_from = |start: usize| {
        texts[label_count..].iter().zip(start..).all(|(text, number)| *text == number.to_string())
    };
    let is_unlike = |(column, text): (usize, &&str)| match type_of_column(below, column) {
        Some(ColumnType::Text) | None => false,
        _ if text.is_empty() => column == 0 && counts_from(0),
        _ => column < label_count && !groups::NOTHING.contains(&text.to_ascii_lowercase().as_str()),
    };
    let has_no_integers = |column: usize| {
        below.iter().all(|it| {
            it.fields.get(column).is_some_and(|it| type_of_text(it.text.trim()) == ColumnType::Double)
        })
    };
    let are_all_decimals =
        texts.len() > label_count + 1 && below.len() > 1 && (label_count..texts.len()).all(has_no_integers);
    (counts_from(0) || counts_from(1) && texts.len() > label_count + 1)
        && (are_all_decimals || texts.iter().enumerate().any(is_unlike))
}

/// How many records may be above the names: each has little beside one text, where the others are full.
fn title_count(records: &[Record], width: usize) -> usize {
    let is_title = |index: usize| {
        let (record, next) = (&records[index], records.get(index + 1));
        let present_count = record.present_count();
        match record.fields.len() == width {
            _ if width < 2 || next.is_none() => false,
            // A spreadsheet gives all lines the same number of fields.
            true if width > 2 => present_count <= 1,
            true => {
                let has_numbers = records[index + 1..].iter().any(Record::has_numbers);
                let is_set_apart = present_count == 0
                    || next.is_some_and(|next| next.present_count() == 0 || next.line > record.line + 1);
                let is_above_names = records[index + 1..].iter().find(|it| it.present_count() > 0);
                present_count <= 1
                    && is_above_names.is_some_and(Record::has_only_text)
                    && (has_numbers || is_set_apart)
            }
            false => present_count <= (width / 2).max(1),
        }
    };
    (0..records.len().min(TITLE_COUNT_MAX)).take_while(|&index| is_title(index)).count()
}

/// Above two columns of texts, one text may be a title as well as the name of the first.
fn doubt_of_title(records: &[Record], lines_before: u64) -> Option<String> {
    let [first, second, ..] = records else { return None };
    let (line, has_one_name) = (lines_before + first.line, first.fields.get(1)?.is_absent(true));
    (has_one_name && second.has_only_text())
        .then(|| format!("line {line} was taken for the names; if it is a title, say --skip {line}"))
}

/// How many records group the columns; what is found is noted.
fn group_count(records: &[Record], lines_before: u64, notes: &mut Vec<String>) -> usize {
    let rows: Vec<Vec<&str>> =
        records.iter().map(|record| record.fields.iter().map(|field| field.text.trim()).collect()).collect();
    let Some((count, is_sure)) = groups::count(&rows) else { return 0 };
    let line = |index: usize| lines_before + records[index].line;
    let (first, last, names) = (line(0), line(count - 1), line(count));
    notes.push(match (is_sure, count) {
        (true, 1) => format!("line {first} groups the columns, whose names are in line {names}"),
        (true, _) => format!("lines {first} to {last} group the columns, whose names are in line {names}"),
        (false, _) => {
            format!("line {first} was taken for the names; if it groups columns, say --skip {last}")
        }
    });
    if is_sure { count } else { 0 }
}

/// Whether a record has a number, a date or the like where those below have one too. Years above columns of other numbers are names.
fn looks_like_data(first: &Record, below: &[Record]) -> bool {
    if below.is_empty() {
        let mut texts = first.fields.iter().map(|field| field.text.trim());
        return texts.any(|text| type_of_text(text) != ColumnType::Text && !is_year(text));
    }
    if numbers_columns(first, below) {
        return false;
    }
    let has_years_below = |column: usize| {
        let mut fields = below.iter().filter_map(|record| record.fields.get(column));
        fields.all(|field| field.text.trim().is_empty() || is_year(field.text.trim()))
    };
    first.fields.iter().enumerate().any(|(column, field)| {
        let text = field.text.trim();
        let of = type_of_text(text);
        let fits = of != ColumnType::Text
            && type_of_column(below, column).is_some_and(|below| below.join(of) != ColumnType::Text);
        fits && (!is_year(text) || has_years_below(column))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `separator, skipped lines, names?, blanks?`
    fn check(text: &str, expected: (char, u64, bool)) {
        let layout = judge(text.as_bytes(), true, &Told::default(), "x").unwrap();
        let found = (char::from(layout.dialect.delimiter), layout.skip, layout.has_names);
        assert_eq!(found, expected, "{text:?}: {layout:?}");
    }

    #[test]
    fn separators() {
        check("a,b\n1,2\n", (',', 0, true));
        check("room;floor\nA;1,5\nB;2,5\n", (';', 0, true));
        check("a\tb\nx, y\t1\nz\t2\n", ('\t', 0, true));
        check("a|b\r1|2\r", ('|', 0, true));
        check("a\nhello\n", (',', 0, true));
        check("a,\"b;c;d\"\n1,\"x;y;z\"\n", (',', 0, true));
        check("sep=;\na;b\n1;2\n", (';', 1, true));
        check("\"a\";\"b, c\"\n\"1\";\"2, 3\"\n\"1\";\"2\"\n", (';', 0, true));
        let ambiguous = judge(b"Smith, J;3\nBlack, K;4\n", true, &Told::default(), "x").unwrap_err();
        assert!(ambiguous.to_string().contains("\",\" or by \";\""), "{ambiguous}");
        let told = Told { delimiter: Some(b';'), ..Told::default() };
        assert_eq!(judge(b"Smith, J;3\nBlack, K;4\n", true, &told, "x").unwrap().dialect.delimiter, b';');
    }

    #[test]
    fn titles() {
        check("Sales 2024,,\nday,sum,n\n1,2,3\n", (',', 1, true));
        check("Sales 2024\n\nday,sum,n\n1,2,3\n2,3,4\n", (',', 2, true));
        check("Sales,\nday,sum\nmon,2\n", (',', 1, true));
        check("id,\n1,x\n", (',', 0, true));
        check("id,name\n1,a,x\n2,b,y\n", (',', 0, true));
    }

    #[test]
    fn groups_above_the_names() {
        let rows = "id,name,day,amount,tax\n1,a,2024-01-01,5,2\n2,b,2024-01-02,6,2\n";
        for (above, skip, group_count, said) in [
            ("Details,,,Values,\n", 0, 1, "line 1 groups the columns, whose names are in line 2"),
            (",,,Values,\n", 1, 0, "line 1 is a title"),
            (
                "Sales,,,,\n\nDetails,,,Values,\n",
                2,
                1,
                "line 3 groups the columns, whose names are in line 4",
            ),
            ("A,,,B,\nC,,D,,\n", 0, 2, "lines 1 to 2 group the columns, whose names are in line 3"),
        ] {
            let text = format!("{above}{rows}");
            let layout = judge(text.as_bytes(), true, &Told::default(), "x").unwrap();
            assert_eq!(
                (layout.skip, layout.group_count, layout.has_names),
                (skip, group_count, true),
                "{text}"
            );
            assert!(layout.notes.iter().any(|note| note.starts_with(said)), "{layout:?}");
            let told = Told { has_names: Some(true), ..Told::default() };
            assert_eq!(judge(text.as_bytes(), true, &told, "x").unwrap().group_count, 0);
        }
        let unsure = judge(b"a,,b,\nc,d,e,f\ng,h,i,j\n", true, &Told::default(), "x").unwrap();
        assert!(unsure.group_count == 0 && unsure.notes[0].ends_with("say --skip 1"), "{unsure:?}");
    }

    #[test]
    fn names_or_data() {
        check("2B,410,AER\n2B,411,KZN\n", (',', 0, false));
        check("country,2019,2020\nDE,83.1,83.2\n", (',', 0, true));
        check("country,2019,2020\nDE,1500,1600\nFR,900,\nIT,700,800\n", (',', 0, true));
        check("AA,2013\nUA,2014\n", (',', 0, false));
        check("a,b\nx,y\n", (',', 0, true));
        check("2024-01-01,x\n2024-01-02,y\n", (',', 0, false));
    }

    #[test]
    fn blanks_after_separators() {
        let has_blanks =
            |text: &str| judge(text.as_bytes(), true, &Told::default(), "x").unwrap().dialect.has_blanks;
        assert!(has_blanks("id, title\n1, \"Paint, red\"\n"));
        assert!(!has_blanks("id,title\n1, Paint\n"));
    }
}
