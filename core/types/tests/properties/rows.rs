//! The row codec: rows read back, whole or by column, and a truncated row is an error.

use crate::values::{sql_type, value};
use orrery_types::SqlType;
use orrery_types::codec::{RowLayout, RowView};
use orrery_types::datum::Datum;
use orrery_types::encode;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

/// Up to 20 columns, so that the NULL bitmap has up to three bytes.
fn columns() -> impl Strategy<Value = Vec<(SqlType, Datum)>> {
    vec(sql_type().prop_flat_map(|ty| (Just(ty), value(ty))), 1..21)
}

fn encoded(types: &[SqlType], values: &[Datum]) -> (RowLayout, Vec<u8>) {
    let physical: Vec<_> = types.iter().map(|ty| encode::physical_type(*ty)).collect();
    let (layout, mut row) = (RowLayout::new(1, &physical), Vec::new());
    encode::row(&layout, types, values, &mut row).unwrap();
    (layout, row)
}

proptest! {
    #![proptest_config(crate::config())]

    #[test]
    fn rows_read_back(columns in columns()) {
        let (types, values): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
        let (layout, row) = encoded(&types, &values);
        let whole = encode::decode_row(&layout, &types, &row).unwrap();
        let view = RowView::new(&layout, &row).unwrap();
        for (column, value) in values.iter().enumerate() {
            let single = encode::decode_column(&view, column, types[column]).unwrap();
            prop_assert!(whole[column].identical(value), "column {} of the row is {:?}", column, whole[column]);
            prop_assert!(single.identical(value), "column {} alone is {:?}", column, single);
        }
    }

    #[test]
    fn truncated_rows_are_errors(columns in columns(), cut in any::<Index>()) {
        let (types, values): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
        let (layout, row) = encoded(&types, &values);
        prop_assert!(encode::decode_row(&layout, &types, &row[..cut.index(row.len())]).is_err());
    }
}
