//! `pg_trigger`, `information_schema.triggers` and `pg_get_triggerdef`.

use super::{
    BOOL, CatalogView, INT2, INT2_VECTOR, INT4, NAME, OID, TEXT, int2, int4, oid, oids, opt_text, relations,
    text,
};
use crate::bind::print::extensions::unsearched_schema;
use crate::bind::print::{self, Style};
use orrery_expr::functions::extensions;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::triggers::{AppliedTrigger, Operation, Trigger, TriggerFunction, TriggerKind};
use orrery_types::catalog::{Catalog, full_name, visible_name};
use orrery_types::datum::Datum;
use orrery_types::names::{self, quoted};

/// The number of `pg_trigger`.
pub(super) const CLASS: i64 = 2620;

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "pg_trigger",
        columns: &[
            ("oid", OID),
            ("tgrelid", OID),
            ("tgparentid", OID),
            ("tgname", NAME),
            ("tgfoid", OID),
            ("tgtype", INT2),
            ("tgenabled", TEXT),
            ("tgisinternal", BOOL),
            ("tgconstrrelid", OID),
            ("tgconstrindid", OID),
            ("tgconstraint", OID),
            ("tgdeferrable", BOOL),
            ("tginitdeferred", BOOL),
            ("tgnargs", INT2),
            ("tgattr", INT2_VECTOR),
            ("tgargs", SqlType::Bytea),
            ("tgqual", TEXT),
            ("tgoldtable", NAME),
            ("tgnewtable", NAME),
        ],
        rows: |catalog| seen(catalog).map(|it| catalog_row(catalog, it)).collect(),
    },
    CatalogView {
        schema: "information_schema",
        name: "triggers",
        columns: &[
            ("trigger_catalog", NAME),
            ("trigger_schema", NAME),
            ("trigger_name", NAME),
            ("event_manipulation", TEXT),
            ("event_object_catalog", NAME),
            ("event_object_schema", NAME),
            ("event_object_table", NAME),
            ("action_order", INT4),
            ("action_condition", TEXT),
            ("action_statement", TEXT),
            ("action_orientation", TEXT),
            ("action_timing", TEXT),
            ("action_reference_old_table", NAME),
            ("action_reference_new_table", NAME),
            ("action_reference_old_row", NAME),
            ("action_reference_new_row", NAME),
            ("created", SqlType::Timestamptz),
        ],
        rows: |catalog| seen(catalog).flat_map(|it| standard_rows(catalog, (it.0, it.1.trigger))).collect(),
    },
];

/// The triggers of each relation, with those that a partition has from its parents.
fn seen(catalog: &Catalog) -> impl Iterator<Item = (u32, AppliedTrigger<'_>)> {
    let mut ids = std::collections::BTreeSet::from_iter(catalog.triggers().map(|it| it.0));
    let partitioned =
        ids.clone().into_iter().filter_map(|id| catalog.table_by_id(id)).filter(|it| it.is_partitioned());
    ids.extend(partitioned.flat_map(|it| catalog.descendants(it)).map(|it| it.id.0));
    ids.into_iter()
        .filter(|id| catalog.relation_name(*id).is_some_and(|name| relations::is_seen(catalog, name)))
        .flat_map(|id| catalog.triggers_of(id).into_iter().map(move |it| (id, it)))
}

fn number(catalog: &Catalog, relation: u32, applied: AppliedTrigger<'_>) -> i64 {
    match relation == applied.owner {
        true => oids::of(applied.trigger.id),
        false => oids::part(
            relation,
            catalog.triggers_of(relation).iter().filter(|it| it.trigger.id < applied.trigger.id).count(),
        ),
    }
}

/// The number of each trigger that a partition has from its parent, with that of the parent's.
pub(super) fn inherited(catalog: &Catalog) -> impl Iterator<Item = (i64, i64)> {
    seen(catalog).filter(|(relation, applied)| *relation != applied.owner).filter_map(
        |(relation, applied)| {
            let parent = catalog.table_by_id(relation)?.inheritance.parents.first()?;
            Some((number(catalog, relation, applied), number(catalog, *parent, applied)))
        },
    )
}

fn catalog_row(catalog: &Catalog, (relation, applied): (u32, AppliedTrigger<'_>)) -> Vec<Datum> {
    let (AppliedTrigger { owner, trigger, firing }, table) = (applied, catalog.table_by_id(relation));
    let parent = table.filter(|_| relation != owner).and_then(|it| it.inheritance.parents.first());
    let column_number = |place: usize| {
        Some(table?.column_number(table?.column(catalog.attribute_name(owner, place as u32)?)?))
    };
    let TriggerKind { timing, operations, is_for_row, constraint, transition_names: [old, new], arguments } =
        &trigger.kind;
    let bits = usize::from(*is_for_row)
        + [2, 0, 64][*timing as usize]
        + operations.iter().map(|it| 4 << *it as usize).sum::<usize>();
    let numbers = trigger.columns.iter().map(|it| int2(column_number(*it).unwrap_or(it + 1)));
    let (is_deferrable, is_deferred) = constraint.unwrap_or_default();
    vec![
        oid(number(catalog, relation, applied)),
        oid(oids::of(relation)),
        oid(parent.map_or(0, |it| number(catalog, *it, applied))),
        text(&trigger.name),
        oid(if let TriggerFunction::User(id) = trigger.function { oids::of(id) } else { 0 }),
        int2(bits),
        text(["O", "R", "A", "D"][firing as usize]),
        false.into(),
        oid(0),
        oid(0),
        oid(0),
        is_deferrable.into(),
        is_deferred.into(),
        int2(arguments.len()),
        Datum::Array(ArrayValue::vector(SqlType::Int2, numbers.collect()).into()),
        Vec::from_iter(arguments.iter().flat_map(|it| it.bytes().chain([0]))).into(),
        opt_text(condition(catalog, trigger, Style::Catalog)),
        opt_text(old.clone()),
        opt_text(new.clone()),
    ]
}

fn standard_rows(catalog: &Catalog, (relation, trigger): (u32, &Trigger)) -> Vec<Vec<Datum>> {
    let (kind, stored) = (&trigger.kind, catalog.relation_name(relation).unwrap_or_default());
    let row = |operation: &Operation| {
        let is_earlier = |it: &&Trigger| {
            it.name <= trigger.name
                && (it.kind.timing, it.kind.is_for_row) == (kind.timing, kind.is_for_row)
                && it.kind.operations.contains(operation)
        };
        let (database, schema) = (text(catalog.database_name()), text(catalog.schema_name(stored)));
        vec![
            database.clone(),
            schema.clone(),
            text(&trigger.name),
            text(operation.name()),
            database,
            schema,
            text(names::last(stored)),
            int4(catalog.triggers_of(relation).iter().map(|it| it.trigger).filter(is_earlier).count() as i64),
            opt_text(condition(catalog, trigger, Style::Catalog)),
            text(action(catalog, trigger, Style::Catalog)),
            text(level(kind)),
            text(kind.timing.name()),
            opt_text(kind.transition_names[0].clone()),
            opt_text(kind.transition_names[1].clone()),
            Datum::Null,
            Datum::Null,
            Datum::Null,
        ]
    };
    kind.operations.iter().filter(|it| **it != Operation::Truncate).map(row).collect()
}

fn level(kind: &TriggerKind) -> &'static str {
    if kind.is_for_row { "ROW" } else { "STATEMENT" }
}

fn condition(catalog: &Catalog, trigger: &Trigger, style: Style) -> Option<String> {
    trigger.condition.as_ref().map(|it| print::trigger_condition(catalog, it, style))
}

fn action(catalog: &Catalog, trigger: &Trigger, style: Style) -> String {
    let shown = if style == Style::Script { full_name } else { visible_name };
    let function = match &trigger.function {
        TriggerFunction::User(id) => {
            catalog.functions.get(id).map(|it| shown(catalog, &it.name)).unwrap_or_default()
        }
        TriggerFunction::BuiltIn(name) => {
            let schema = extensions::of_function(name)
                .and_then(|extension| unsearched_schema(catalog, extension.name));
            schema.map_or_else(|| name.clone(), |schema| format!("{schema}.{name}"))
        }
    };
    format!(
        "EXECUTE FUNCTION {function}({})",
        Vec::from_iter(trigger.kind.arguments.iter().map(|it| format!("'{}'", it.replace('\'', "''"))))
            .join(", ")
    )
}

/// The statement that creates a trigger.
pub fn trigger_definition(catalog: &Catalog, relation: u32, trigger: &Trigger, style: Style) -> String {
    let (kind, stored) = (&trigger.kind, catalog.relation_name(relation).unwrap_or_default());
    let owner = catalog
        .triggers_of(relation)
        .iter()
        .find(|it| it.trigger.id == trigger.id)
        .map_or(relation, |it| it.owner);
    let columns = Vec::from_iter(
        trigger.columns.iter().filter_map(|it| catalog.attribute_name(owner, *it as u32)).map(quoted),
    );
    let operation = |it: &Operation| match it {
        Operation::Update if !columns.is_empty() => format!("UPDATE OF {}", columns.join(", ")),
        _ => it.name().to_owned(),
    };
    let mut parts = vec![
        format!(
            "CREATE {}TRIGGER {} {}",
            if kind.constraint.is_some() { "CONSTRAINT " } else { "" },
            quoted(&trigger.name),
            kind.timing.name()
        ),
        Vec::from_iter(kind.operations.iter().map(operation)).join(" OR "),
        format!(
            "ON {}",
            if style == Style::Pretty { visible_name(catalog, stored) } else { full_name(catalog, stored) }
        ),
    ];
    parts.extend(kind.constraint.map(|it| {
        format!(
            "{}DEFERRABLE INITIALLY {}",
            if it.0 { "" } else { "NOT " },
            if it.1 { "DEFERRED" } else { "IMMEDIATE" }
        )
    }));
    parts.extend((kind.transition_names != [None, None]).then(|| "REFERENCING".to_owned()));
    parts.extend(
        kind.transition_names
            .iter()
            .zip(["OLD", "NEW"])
            .filter_map(|(name, side)| Some(format!("{side} TABLE AS {}", quoted(name.as_ref()?)))),
    );
    parts.push(format!("FOR EACH {}", level(kind)));
    parts.extend(condition(catalog, trigger, style).map(|it| format!("WHEN ({it})")));
    parts.push(action(catalog, trigger, style));
    parts.join(" ")
}

pub(super) fn definitions(catalog: &Catalog, style: Style) -> Vec<(i64, String)> {
    seen(catalog)
        .map(|(relation, it)| {
            (number(catalog, relation, it), trigger_definition(catalog, relation, it.trigger, style))
        })
        .collect()
}
