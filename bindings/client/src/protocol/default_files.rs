//! libpq's password file and service file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Where libpq looks for a user's files.
pub(super) struct Home(PathBuf);

impl Home {
    pub fn find(variable: &dyn Fn(&str) -> Option<String>) -> Home {
        let named = variable(if cfg!(windows) { "APPDATA" } else { "HOME" }).map(PathBuf::from);
        Home(named.or_else(std::env::home_dir).unwrap_or_default())
    }

    pub fn tls_file(&self, name: &str) -> PathBuf {
        self.0.join(if cfg!(windows) { "postgresql" } else { ".postgresql" }).join(name)
    }

    pub fn password_file(&self) -> PathBuf {
        self.0.join(if cfg!(windows) { "postgresql/pgpass.conf" } else { ".pgpass" })
    }

    pub fn service_file(&self) -> PathBuf {
        self.0.join(if cfg!(windows) { "postgresql/.pg_service.conf" } else { ".pg_service.conf" })
    }
}

/// Whether others than its owner may use a file. `root_may_share` lets the group read one that belongs to root.
pub(super) fn is_exposed(path: &Path, root_may_share: bool) -> bool {
    #[cfg(unix)]
    return std::fs::metadata(path).is_ok_and(|found| {
        use std::os::unix::fs::MetadataExt;
        found.mode() & if root_may_share && found.uid() == 0 { 0o037 } else { 0o077 } != 0
    });
    #[cfg(not(unix))]
    {
        let _ = (path, root_may_share);
        false
    }
}

/// The password of the first line that fits a host, a port, a database and a user.
pub(super) fn password_in(text: &str, wanted: [&str; 4]) -> Option<String> {
    text.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let fields = fields_of(line);
        let fits = fields.iter().zip(wanted).all(|(field, wanted)| field.is_wildcard || field.text == wanted);
        fields.into_iter().nth(wanted.len()).filter(|_| fits).map(|field| field.text)
    })
}

#[derive(Default)]
struct Field {
    text: String,
    is_wildcard: bool,
}

/// Splits at colons. A backslash makes the next character ordinary.
fn fields_of(line: &str) -> Vec<Field> {
    let mut fields = Vec::new();
    let mut field = Field::default();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        if character == ':' {
            fields.push(std::mem::take(&mut field));
            continue;
        }
        field.is_wildcard = character == '*' && field.text.is_empty();
        field.text.push(if character == '\\' { characters.next().unwrap_or(character) } else { character });
    }
    fields.push(field);
    fields
}

/// The parameters in a service's section, if there is one. The error is the number of a malformed line.
pub(super) fn service_in(text: &str, service: &str) -> Result<Option<BTreeMap<String, String>>, usize> {
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1_usize..);
    let is_heading = |line: &str| {
        line.strip_prefix('[')
            .and_then(|rest| rest.strip_prefix(service))
            .is_some_and(|rest| rest.starts_with(']'))
    };
    if !lines.any(|(line, _)| is_heading(line)) {
        return Ok(None);
    }
    let mut values = BTreeMap::new();
    for (line, number) in lines.take_while(|(line, _)| !line.starts_with('[')) {
        if !line.is_empty() && !line.starts_with('#') {
            let (name, value) = line.split_once('=').ok_or(number)?;
            values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    Ok(Some(values))
}
