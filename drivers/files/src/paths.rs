//! Which files a statement means, and what their paths say: `year=2024/part.parquet` gives a column `year`, as in Hive.

use crate::Urls;
use crate::text::error::io_error;
use crate::text::infer::ColumnType;
use crate::text_source::sql_type;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_plan::Field;
use orrery_plan::external::is_url;
use orrery_types::SqlType;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

/// Other programs hide their unfinished files and checksums behind a dot.
const MATCHING: glob::MatchOptions = glob::MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// The files of these names and patterns, those of a pattern in alphabetical order. Errors: 58P01 if one has none; those of `urls`.
pub(crate) fn expand(
    directory: &Path,
    urls: &dyn Urls,
    patterns: &[String],
    governor: &Governor,
) -> Result<Vec<String>> {
    let mut paths = Vec::new();
    for pattern in patterns {
        if is_url(pattern) {
            let found = urls.expand(pattern, governor)?;
            if found.is_empty() {
                return Err(no_match(pattern));
            }
            governor.hold(found.iter().map(|url| url.len() + size_of::<String>()).sum())?;
            paths.extend(found);
            continue;
        }
        if !pattern.contains(['*', '?', '[']) || directory.join(pattern).exists() {
            paths.push(pattern.clone());
            continue;
        }
        let invalid = |why: &str| invalid_pattern(pattern, why);
        let before = paths.len();
        let start = if Path::new(pattern).is_absolute() { Path::new("") } else { directory };
        let full_pattern = Path::new(&glob::Pattern::escape(&start.to_string_lossy())).join(pattern);
        for found in
            glob::glob_with(&full_pattern.to_string_lossy(), MATCHING).map_err(|error| invalid(error.msg))?
        {
            governor.check()?;
            let path = found.map_err(|error| io_error(&error.path().to_string_lossy(), error.error()))?;
            if !path.is_dir() {
                governor.hold(path.as_os_str().len() + size_of::<String>())?;
                let path = path.strip_prefix(start).unwrap_or(&path);
                paths.push(path.to_str().ok_or_else(|| invalid("a file's name is not UTF-8"))?.to_owned());
            }
        }
        if paths.len() == before {
            return Err(no_match(pattern));
        }
    }
    if paths.is_empty() {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "the list of files is empty"));
    }
    Ok(paths)
}

/// Tells which names a pattern stands for, as it would among files. A name may be the pattern itself. Errors: 22023.
pub fn matcher(pattern: &str) -> Result<impl Fn(&str) -> bool + use<>> {
    let compiled = glob::Pattern::new(pattern).map_err(|error| invalid_pattern(pattern, error.msg))?;
    Ok(move |name: &str| name == compiled.as_str() || compiled.matches_with(name, MATCHING))
}

fn invalid_pattern(pattern: &str, why: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid pattern \"{pattern}\": {why}"))
}

fn no_match(pattern: &str) -> Error {
    Error::new(SqlState::UNDEFINED_FILE, format!("no file matches \"{pattern}\""))
}

/// Errors: 58P01, 58030; 42809 for a folder, a pipe or a device, which cannot be read twice and may never end.
pub(crate) fn open(directory: &Path, path: &str) -> Result<File> {
    let failed = |error| io_error(&format!("could not open file \"{path}\" for reading"), &error);
    let found = fs::metadata(directory.join(path)).map_err(failed)?;
    if !found.is_file() {
        let error = Error::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{path}\" is not a regular file"));
        return Err(if found.is_dir() {
            error.with_hint("A pattern names the files in a folder, as in 'data/**/*.parquet'.")
        } else {
            error
        });
    }
    File::open(directory.join(path)).map_err(failed)
}

/// Whether both name one file, through any link.
pub(crate) fn is_same_file(a: &Path, b: &Path) -> bool {
    #[cfg(unix)]
    let identity = |path| {
        fs::metadata(path)
            .map(|it| (std::os::unix::fs::MetadataExt::dev(&it), std::os::unix::fs::MetadataExt::ino(&it)))
    };
    #[cfg(not(unix))]
    let identity = fs::canonicalize::<&Path>;
    identity(a).is_ok_and(|a| identity(b).is_ok_and(|b| a == b))
}

/// The keys and values in the folders of a path; `None` is NULL.
pub(crate) fn partition_values(path: &str) -> BTreeMap<String, Option<String>> {
    let decoded =
        |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().replace('\0', "%00");
    // What follows the path of a web address is no folder.
    let path = orrery_types::names::without_query(path);
    let pairs = path
        .rsplit(std::path::is_separator)
        .skip(1)
        .filter_map(|folder| folder.split_once('='))
        .filter(|it| !it.0.is_empty());
    let value = |text: &str| {
        Some(text).filter(|it| !matches!(*it, "NULL" | "__HIVE_DEFAULT_PARTITION__")).map(decoded)
    };
    pairs.map(|(key, text)| (decoded(key), value(text))).collect()
}

/// The keys that all paths have, with the types of their values. Errors: 22023 if they differ and keys are `wanted`.
pub(crate) fn partition_keys(paths: &[String], wanted: Option<bool>) -> Result<Vec<Field>> {
    let mut types: BTreeMap<String, Option<ColumnType>> = BTreeMap::new();
    for (place, path) in paths.iter().enumerate().filter(|_| wanted != Some(false)) {
        let values = partition_values(path);
        if place > 0 && !values.keys().eq(types.keys()) {
            let message = format!("\"{}\" and \"{path}\" have different partition keys", paths[0]);
            return wanted
                .map_or(Ok(Vec::new()), |_| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message)));
        }
        for (key, value) in values {
            let known = types.entry(key).or_default();
            *known =
                known.iter().copied().chain(value.as_deref().map(ColumnType::of)).reduce(ColumnType::join);
        }
    }
    let ty = |of| match of {
        Some(ColumnType::Integer | ColumnType::BigInt) => SqlType::Int8,
        Some(of @ (ColumnType::Date | ColumnType::Timestamp)) => sql_type(of.sql_name()),
        _ => SqlType::Text,
    };
    Ok(types.into_iter().map(|(name, of)| Field { name, ty: ty(of) }).collect())
}
