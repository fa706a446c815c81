//! `errors.md`, from the list of codes.

use super::{assert_current, code, table};
use orrery_base::error_codes::{ALL, ErrorCode};
use orrery_parse::plpgsql::condition_name;
use std::collections::BTreeMap;

#[test]
fn the_page_has_every_code() {
    assert!(ALL.is_sorted_by(|earlier, later| earlier.code < later.code));
    let row = |error: &ErrorCode| {
        let name = condition_name(error.code).map_or_else(|| error.name.to_lowercase(), str::to_owned);
        [error.code.to_string(), code(name), error.meaning.to_owned()]
    };
    let codes = table(["code", "name", "meaning"], ALL.iter().map(row));
    assert_current("errors.md", BTreeMap::from([("codes".to_owned(), codes)]));
}
