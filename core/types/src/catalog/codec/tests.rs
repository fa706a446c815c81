//! A table that has one of everything is the same when it was written and read.

use super::*;
use crate::catalog::{Action, Bound, Edge, ForeignKey, PartitionKey, Partitioning, Strategy};

fn table() -> Table {
    let column = Column::new;
    Table {
        id: TreeId(1000),
        tree: TreeId(1007),
        name: "naïve".into(),
        schema_version: 3,
        columns: vec![
            Column {
                identity: Some(Identity { always: true, sequence: 1002 }),
                ..column("id", SqlType::Int8)
            },
            Column {
                default: Some(Definition::text("1 + 1")),
                ..column("a", SqlType::Decimal { precision: 10, scale: 2 })
            },
            column("b", SqlType::Varchar(Some(7))),
            Column {
                generated: Some(Definition::text("b")),
                missing: Datum::Int4(7),
                hidden: true,
                ..column("c", SqlType::Varchar(None))
            },
        ],
        primary_key: vec![0],
        primary_key_name: Some("naïve_pkey".into()),
        row_id_sequence: None,
        indexes: vec![Index {
            tree: TreeId(1001),
            name: "i".into(),
            columns: vec![
                IndexColumn { ordinal: 2, descending: true, other_nulls: true },
                IndexColumn::new(1),
            ],
            unique: true,
            nulls_equal: true,
            timing: (true, false),
            is_constraint: true,
            predicate: Some(Definition::text("a > 0")),
            include: vec![3],
            entries: Entries::Repeated,
            kind: crate::catalog::IndexKind::Hash,
            declared: Default::default(),
            origin: Default::default(),
            limits_keys: false,
            first_tree: None,
            is_sparse: false,
        }],
        checks: vec![Check {
            not_enforced: false,
            name: "c".into(),
            expression: Definition::text("a > 0"),
            unchecked: true,
            no_inherit: true,
            inherited: true,
        }],
        foreign_keys: vec![ForeignKey {
            name: "f".into(),
            columns: vec![1],
            target: 1000,
            target_columns: vec![0],
            match_full: true,
            on_delete: Action::SetNull,
            on_update: Action::Cascade,
            skips_check: false,
            skips_actions: false,
            not_enforced: false,
            comparison: Default::default(),
            delete_columns: vec![1],
            deferrable: true,
            deferred: true,
            unchecked: true,
        }],
        inheritance: Inheritance {
            parents: vec![7],
            bound: Some(Bound::Range(vec![Edge::Min], vec![Edge::Value(Datum::Int4(7)), Edge::Max])),
            partitioning: Some(Partitioning {
                hash: Default::default(),
                strategy: Strategy::List,
                keys: vec![PartitionKey::new(Definition::text("a"), true, SqlType::Int4)],
            }),
            local_columns: vec![1],
        },
        statistics: None,
        live_rows: LiveRows::default(),
        declared: Default::default(),
        placeholder_indexes: vec![PlaceholderIndex {
            has_failed: false,
            id: 1009,
            name: "g".into(),
            text: "USING gin (a)".into(),
        }],
    }
}

#[test]
fn tables_come_back() {
    let bytes = encode_table(&table());
    assert_eq!(format!("{:?}", decode_table(&bytes).unwrap()), format!("{:?}", table()));
}

#[test]
fn damage_is_found_not_followed() {
    let bytes = encode_table(&table());
    for len in 0..bytes.len() {
        assert!(decode_table(&bytes[..len]).is_err(), "cut at {len}");
    }
    let mut longer = bytes.clone();
    longer.push(0);
    assert!(decode_table(&longer).is_err());
    for at in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 0xff;
        // Never a panic; most flips are errors, those inside names are not.
        let _ = decode_table(&flipped);
    }
}
