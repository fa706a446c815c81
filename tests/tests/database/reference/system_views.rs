//! `system-views.md`, from the definitions of the views.

use super::{assert_current, code};

#[test]
fn the_page_has_every_view_with_its_columns() {
    let part = |view: orrerydb::TableDescription| {
        let columns =
            view.columns.iter().map(|column| format!("{} {}", code(&column.name), column.ty.name()));
        (view.name, format!("Columns: {}.", Vec::from_iter(columns).join(", ")))
    };
    assert_current("system-views.md", orrerydb::system_views().into_iter().map(part).collect());
}
