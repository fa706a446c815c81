//! Definitions as text, and what functions answer about an object by its number.

use super::{comments, oids, routines, types};
use crate::bind::print::{self, Style};
use orrery_types::catalog::access::PostgresVersion;
use orrery_types::catalog::{
    Action, Catalog, Check, Column, ForeignKey, Index, IndexColumn, KeyComparison, Table, UserType,
    UserTypeKind, View, timing_words,
};
use orrery_types::catalog::{full_name, is_visible, visible_name};
use orrery_types::names::{self, quoted};
use std::collections::BTreeMap;

/// What is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// `regclass` as text.
    Relation,
    /// `regtype` as text.
    Type,
    /// `regnamespace` as text.
    Schema,
    /// `pg_get_indexdef`
    Index,
    /// The same of one column: the index's number times [`PARTS`], and the column's; 0: the whole.
    IndexPart,
    /// `pg_encoding_to_char`
    Encoding,
    /// `pg_get_constraintdef`
    Constraint,
    /// The same in its pretty form.
    PrettyConstraint,
    /// `pg_get_viewdef`
    View,
    /// The same in its pretty form.
    PrettyView,
    /// `pg_get_partition_constraintdef`
    PartitionConstraint,
    /// `pg_get_partkeydef`
    PartitionKey,
    /// `pg_partition_ancestors`: the numbers, with commas between.
    Ancestors,
    /// `pg_get_userbyid`
    Role,
    /// An operator with the types of its operands.
    Operator,
    /// `regproc` as text.
    Routine,
    /// `pg_function_is_visible`: those that are.
    VisibleRoutine,
    /// `regprocedure` as text.
    Procedure,
    /// `pg_get_triggerdef`
    Trigger,
    PrettyTrigger,
    /// `pg_get_functiondef`
    RoutineDefinition,
    /// `pg_get_function_arguments`
    RoutineArguments,
    /// `pg_get_function_identity_arguments`
    RoutineIdentity,
    /// `pg_get_function_result`
    RoutineResult,
    /// `pg_table_is_visible`: those that are.
    Visible,
    /// `pg_type_is_visible`: those that are.
    VisibleType,
    /// `obj_description`: of a relation of this number; 0: of any.
    Comment(i64),
    /// `col_description`: by the relation's number times [`COLUMNS`], and the column's.
    ColumnComment,
}

/// The answers by number.
pub fn lookup(catalog: &Catalog, what: Lookup) -> BTreeMap<i64, String> {
    let tables = || catalog.tables.values();
    let is_pretty = matches!(what, Lookup::PrettyConstraint | Lookup::PrettyView);
    let style = if is_pretty { Style::Pretty } else { Style::Catalog };
    match what {
        Lookup::Relation => {
            let names = oids::relations(catalog).into_iter();
            let own = names.map(|(number, name)| (number, visible_name(catalog, name)));
            let system = SYSTEM_RELATIONS.iter().map(|(number, name)| (*number, (*name).to_owned()));
            let system_views =
                oids::system_views().map(|(number, view)| (number, format!("{}.{}", view.schema, view.name)));
            gathered(&mut own.chain(system).chain(system_views))
        }
        Lookup::Type => types::type_names(catalog),
        Lookup::Schema => {
            let all = super::schemas(catalog).into_iter();
            gathered(&mut all.map(|(number, name)| (number, quoted(&name))))
        }
        Lookup::Index => {
            let texts = tables().flat_map(|table| index_texts(catalog, table, Style::Catalog));
            gathered(&mut texts.map(|(number, _, text)| (number, text)))
        }
        Lookup::IndexPart => {
            let mut all = BTreeMap::new();
            for table in tables() {
                // With the columns it is asked for in its pretty form.
                let texts = index_texts(catalog, table, Style::Pretty);
                all.extend(texts.into_iter().map(|(number, _, text)| (number * PARTS, text)));
                add_index_parts(catalog, table, &mut all);
            }
            all
        }
        Lookup::Encoding => gathered(&mut [(6, "UTF8".to_owned())].into_iter()),
        Lookup::PartitionConstraint | Lookup::PartitionKey | Lookup::Ancestors => {
            let said = |table: &std::sync::Arc<Table>| {
                let said = super::partitions::text_of(catalog, table, what)?;
                Some((oids::of(table.id.0), said))
            };
            gathered(&mut tables().filter_map(said))
        }
        Lookup::Constraint | Lookup::PrettyConstraint => {
            let own = tables().flat_map(|table| constraints(catalog, table));
            let own = own.map(|it| (it.number, it.definition(catalog, style)));
            let of_domains =
                domain_checks(catalog).into_iter().map(|it| (it.number, it.definition(catalog, style)));
            gathered(&mut own.chain(of_domains))
        }
        Lookup::View | Lookup::PrettyView => {
            let views = catalog.views.values().chain(catalog.materialized.values());
            gathered(&mut views.map(|view| (oids::of(view.id), view_text(catalog, view, style))))
        }
        Lookup::Operator => gathered(&mut super::operators::signatures(catalog).into_iter()),
        Lookup::Role => gathered(&mut super::access::role_names(catalog)),
        Lookup::Routine
        | Lookup::VisibleRoutine
        | Lookup::Procedure
        | Lookup::RoutineArguments
        | Lookup::RoutineDefinition
        | Lookup::RoutineIdentity
        | Lookup::RoutineResult => gathered(&mut routines::said(catalog, what).into_iter()),
        Lookup::Trigger => gathered(&mut super::triggers::definitions(catalog, Style::Catalog).into_iter()),
        Lookup::PrettyTrigger => {
            gathered(&mut super::triggers::definitions(catalog, Style::Pretty).into_iter())
        }
        Lookup::Comment(class) => {
            let all = comments::all(catalog).into_iter();
            let all = all.filter(|it| it.column == 0 && (class == 0 || it.class == class));
            gathered(&mut all.map(|it| (it.object, it.text.to_owned())))
        }
        Lookup::ColumnComment => {
            let all = comments::all(catalog).into_iter().filter(|it| it.class == comments::CLASS);
            gathered(&mut all.map(|it| (it.object * COLUMNS + it.column, it.text.to_owned())))
        }
        Lookup::Visible => {
            let all = oids::relations(catalog)
                .into_iter()
                .chain(catalog.types.values().map(|it| (oids::composite_relation(it.id), &*it.name)));
            let all = all.filter(|(_, name)| is_visible(catalog, name));
            gathered(&mut all.map(|it| (it.0, String::new())))
        }
        Lookup::VisibleType => {
            let hidden = catalog.types.values().filter(|it| !is_visible(catalog, &it.name));
            let hidden: Vec<i64> = hidden.flat_map(|it| [oids::of(it.id), oids::array_type(it.id)]).collect();
            let all = types::type_names(catalog).into_keys().filter(|it| !hidden.contains(it));
            gathered(&mut all.map(|it| (it, String::new())))
        }
    }
}

/// The texts of the columns and expressions of a table's indexes, by the number of the index and their place in it.
fn add_index_parts(catalog: &Catalog, table: &Table, all: &mut BTreeMap<i64, String>) {
    for (place, &ordinal) in table.primary_key.iter().chain(&table.declared.key_include).enumerate() {
        let name = quoted(&table.columns[ordinal].name);
        all.insert(oids::primary_key(table) * PARTS + place as i64 + 1, name);
    }
    for index in &table.indexes {
        let number = oids::of(index.id()) * PARTS;
        let keys = key_columns(index).iter().map(|it| key_text(catalog, table, it, Style::Pretty));
        let included = index.include.iter().map(|&it| quoted(&table.columns[it].name));
        for (place, text) in keys.chain(included).enumerate() {
            all.insert(number + place as i64 + 1, text);
        }
    }
    for placeholder in super::placeholder_indexes::of(table) {
        all.extend((placeholder.number * PARTS + 1..).zip(placeholder.parts.into_iter().map(|it| it.1)));
    }
}

fn gathered(pairs: &mut dyn Iterator<Item = (i64, String)>) -> BTreeMap<i64, String> {
    BTreeMap::from_iter(pairs)
}

/// More than an index has columns.
pub const PARTS: i64 = 4_096;

/// More than a table has columns.
pub const COLUMNS: i64 = 1 << 16;

/// Numbers of relations that programs name.
pub const SYSTEM_RELATIONS: &[(i64, &str)] = &[
    (826, "pg_default_acl"),
    (1213, "pg_tablespace"),
    (1214, "pg_shdepend"),
    (1247, "pg_type"),
    (1249, "pg_attribute"),
    (1255, "pg_proc"),
    (1259, "pg_class"),
    (1260, "pg_authid"),
    (1261, "pg_auth_members"),
    (1262, "pg_database"),
    (1417, "pg_foreign_server"),
    (1418, "pg_user_mapping"),
    (2224, "pg_sequence"),
    (2328, "pg_foreign_data_wrapper"),
    (2396, "pg_shdescription"),
    (2600, "pg_aggregate"),
    (2601, "pg_am"),
    (2602, "pg_amop"),
    (2603, "pg_amproc"),
    (2604, "pg_attrdef"),
    (2605, "pg_cast"),
    (2606, "pg_constraint"),
    (2607, "pg_conversion"),
    (2608, "pg_depend"),
    (2609, "pg_description"),
    (2610, "pg_index"),
    (2611, "pg_inherits"),
    (2612, "pg_language"),
    (2613, "pg_largeobject"),
    (2615, "pg_namespace"),
    (2616, "pg_opclass"),
    (2617, "pg_operator"),
    (2618, "pg_rewrite"),
    (2620, "pg_trigger"),
    (2753, "pg_opfamily"),
    (3079, "pg_extension"),
    (3118, "pg_foreign_table"),
    (3256, "pg_policy"),
    (3350, "pg_partitioned_table"),
    (3381, "pg_statistic_ext"),
    (3456, "pg_collation"),
    (3466, "pg_event_trigger"),
    (3501, "pg_enum"),
    (3541, "pg_range"),
    (3576, "pg_transform"),
    (3600, "pg_ts_dict"),
    (3601, "pg_ts_parser"),
    (3602, "pg_ts_config"),
    (3764, "pg_ts_template"),
    (6100, "pg_subscription"),
    (6104, "pg_publication"),
    (6106, "pg_publication_rel"),
    (6237, "pg_publication_namespace"),
];

/// A view's query.
pub fn view_text(catalog: &Catalog, view: &View, style: Style) -> String {
    format!(" {};", print::view(catalog, view, style).trim_start_matches(' '))
}

/// The columns of an index's key, without the one that its predicate is kept in.
pub fn key_columns(index: &Index) -> &[IndexColumn] {
    &index.columns[..index.columns.len() - usize::from(index.predicate.is_some())]
}

/// What follows a key, with an extension's operator class qualified where `search_path` would not find it.
fn key_words(catalog: &Catalog, index: &Index, place: usize) -> String {
    let class = index.declared.keys.get(place).and_then(|it| it.class.as_deref()).unwrap_or_default();
    let extension = match class {
        "" => None,
        _ if index.kind.is_vector() => Some("vector"),
        _ => super::operator_classes::extension_of(class),
    };
    match extension.and_then(|it| print::extensions::unsearched_schema(catalog, it)) {
        Some(schema) => index.key_words(place).replace(class, &format!("{schema}.{class}")),
        None => index.key_words(place),
    }
}

/// The same for the text of a placeholder index.
fn with_qualified_classes(catalog: &Catalog, text: &str) -> String {
    super::operator_classes::OF_EXTENSIONS.into_iter().fold(text.to_owned(), |text, (class, extension)| {
        match print::extensions::unsearched_schema(catalog, extension) {
            Some(schema) => text.replace(&format!(" {class}"), &format!(" {schema}.{class}")),
            None => text,
        }
    })
}

/// The indexes of a table: numbers, stored names, texts.
pub fn index_texts(catalog: &Catalog, table: &Table, style: Style) -> Vec<(i64, String, String)> {
    let text = |name: &str, unique: bool, definition: &str| {
        let unique = if unique { "UNIQUE " } else { "" };
        let qualified = if style == Style::Pretty { visible_name } else { full_name };
        let (name, on) = (quoted(names::last(name)), qualified(catalog, &table.name));
        let only = if table.is_partitioned() && !table.is_hypertable() { "ONLY " } else { "" };
        format!("CREATE {unique}INDEX {name} ON {only}{on} {definition}")
    };
    let mut all = Vec::new();
    if let Some(name) = &table.primary_key_name {
        let (keys, options) = (primary_key_columns(table), table.declared.key_options.clause());
        all.push((
            oids::primary_key(table),
            name.clone(),
            text(name, true, &format!("USING btree {keys}{options}")),
        ));
    }
    for index in &table.indexes {
        let keys = key_columns(index).iter().enumerate();
        let keys: Vec<String> = keys
            .map(|(place, it)| key_text(catalog, table, it, style) + &key_words(catalog, index, place))
            .collect();
        let method = index.kind.name();
        let mut shown = text(&index.name, index.is_key(), &format!("USING {method} ({})", keys.join(", ")));
        if !index.include.is_empty() {
            shown.push_str(&format!(" INCLUDE ({})", column_list(table, &index.include)));
        }
        shown.push_str(index.nulls_words());
        shown.push_str(&index.declared.options.clause());
        if let Some(predicate) = &index.predicate {
            shown.push_str(&format!(" WHERE {}", print::expression(catalog, predicate, style)));
        }
        all.push((oids::of(index.id()), index.name.clone(), shown));
    }
    for placeholder in &table.placeholder_indexes {
        let mut shown = text(&placeholder.name, false, &with_qualified_classes(catalog, &placeholder.text));
        // A placeholder index is not passed on to partitions. PostgreSQL does that for one without ONLY.
        let has_it = |part: &std::sync::Arc<Table>| {
            part.placeholder_indexes.iter().any(|it| it.text == placeholder.text)
        };
        if table.is_partitioned() && !catalog.descendants(table).iter().any(has_it) {
            shown = shown.replacen(" ON ONLY ", " ON ", 1);
        }
        all.push((oids::of(placeholder.id), placeholder.name.clone(), shown));
    }
    all
}

/// One key column of an index, without its order.
fn key_text(catalog: &Catalog, table: &Table, column: &IndexColumn, style: Style) -> String {
    let of = &table.columns[table.declared_column(column.ordinal)];
    match &of.generated {
        Some(expression) if of.hidden => print::key(catalog, expression, style),
        _ => quoted(&of.name),
    }
}

/// The columns of the primary key in parentheses, and its INCLUDE.
pub fn primary_key_columns(table: &Table) -> String {
    let (keys, include) =
        (column_list(table, &table.primary_key), column_list(table, &table.declared.key_include));
    if include.is_empty() { format!("({keys})") } else { format!("({keys}) INCLUDE ({include})") }
}

/// Columns with commas between.
pub fn column_list(table: &Table, ordinals: &[usize]) -> String {
    let names: Vec<String> = ordinals.iter().map(|&it| quoted(&table.columns[it].name)).collect();
    names.join(", ")
}

/// A constraint of a table.
pub struct Constraint<'a> {
    pub number: i64,
    /// Its stored name.
    pub name: String,
    /// `p`, `u`, `x`, `c` or `f`.
    pub kind: &'static str,
    /// The number of its index; 0: it has none.
    pub index: i64,
    /// Its columns' ordinals.
    pub columns: Vec<usize>,
    /// The definition of all but a check, which is printed only when it is asked for.
    text: String,
    pub check: Option<&'a Check>,
    /// DEFERRABLE, INITIALLY DEFERRED
    pub timing: (bool, bool),
    /// What it refers to.
    pub key: Option<&'a ForeignKey>,
}

impl Constraint<'_> {
    /// `pg_get_constraintdef`
    pub fn definition(&self, catalog: &Catalog, style: Style) -> String {
        match self.check {
            Some(check) => check_text(check, &print::expression(catalog, &check.expression, style)),
            None => self.text.clone(),
        }
    }
}

fn check_text(check: &Check, condition: &str) -> String {
    let no_inherit = if check.no_inherit { " NO INHERIT" } else { "" };
    format!("CHECK ({condition}){no_inherit}{}", check.validity_words())
}

/// The constraints of a table, those of columns' domains left out.
pub fn constraints<'a>(catalog: &Catalog, table: &'a Table) -> Vec<Constraint<'a>> {
    let is_version_18 = catalog.viewer.postgres_version >= PostgresVersion::V18;
    let mut all = Vec::new();
    if let Some(name) = &table.primary_key_name {
        let number = oids::primary_key(table);
        all.push(Constraint {
            number,
            name: name.clone(),
            kind: "p",
            index: number,
            columns: table.primary_key.clone(),
            check: None,
            text: format!("PRIMARY KEY {}", primary_key_columns(table)),
            timing: (false, false),
            key: None,
        });
    }
    for index in table.indexes.iter().filter(|it| it.is_constraint) {
        let columns = table.declared_keys(index);
        // The tools of version 15 would take a key WITHOUT OVERLAPS for a plain one.
        let exclusion = exclusion_text(catalog, table, index, Style::Catalog)
            .filter(|_| !(is_version_18 && index.is_key()));
        let number = oids::of(index.id());
        all.push(Constraint {
            number,
            name: index.name.clone(),
            kind: match exclusion {
                Some(_) => "x",
                None if index.declared.is_primary => "p",
                None => "u",
            },
            index: number,
            check: None,
            text: exclusion.unwrap_or_else(|| key_constraint_text(table, index) + timing_words(index.timing)),
            columns,
            timing: index.timing,
            key: None,
        });
    }
    for (place, check) in table.checks.iter().enumerate() {
        all.push(Constraint {
            number: oids::check(table.id.0, place),
            name: check.name.clone(),
            kind: "c",
            index: 0,
            columns: table.visible().filter(|it| check.expression.reads(&it.1.name)).map(|it| it.0).collect(),
            check: Some(check),
            text: String::new(),
            timing: (false, false),
            key: None,
        });
    }
    for (ordinal, name) in crate::bind::not_null::constraints(table).filter(|_| is_version_18) {
        all.push(Constraint {
            number: oids::not_null(table, ordinal),
            name,
            kind: "n",
            index: 0,
            columns: vec![ordinal],
            check: None,
            text: not_null_text(&table.columns[ordinal]),
            timing: (false, false),
            key: None,
        });
    }
    for (place, key) in table.foreign_keys.iter().enumerate() {
        all.push(Constraint {
            number: oids::foreign_key(table, place),
            name: key.name.clone(),
            kind: "f",
            index: referenced_index(catalog, key),
            columns: key.columns.clone(),
            check: None,
            text: foreign_key_text(catalog, table, key),
            timing: (key.deferrable, key.deferred),
            key: Some(key),
        });
    }
    all
}

/// A CHECK of a domain.
pub struct DomainCheck<'a> {
    pub number: i64,
    pub domain: &'a UserType,
    pub check: &'a Check,
}

impl DomainCheck<'_> {
    /// `pg_get_constraintdef`
    pub fn definition(&self, catalog: &Catalog, style: Style) -> String {
        check_text(self.check, &print::domain_check(catalog, &self.check.expression, style))
    }
}

/// Those of all domains that the session may see.
pub fn domain_checks(catalog: &Catalog) -> Vec<DomainCheck<'_>> {
    let mut all = Vec::new();
    for domain in catalog.types.values() {
        let UserTypeKind::Domain(kind) = &domain.kind else { continue };
        for (place, check) in kind.checks.iter().enumerate() {
            all.push(DomainCheck { number: oids::check(domain.id, place), domain, check });
        }
    }
    all
}

/// The definition of an exclusion constraint; `None` for another index.
pub fn exclusion_text(catalog: &Catalog, table: &Table, index: &Index, style: Style) -> Option<String> {
    let orrery_types::catalog::IndexKind::Exclusion { method, operators } = &index.kind else { return None };
    let keys = index.columns.iter().zip(operators).enumerate();
    let keys: Vec<String> = keys
        .map(|(place, (key, operator))| {
            let extension = orrery_expr::functions::extensions::of_type(table.columns[key.ordinal].ty);
            let schema =
                extension.and_then(|extension| print::extensions::unsearched_schema(catalog, extension.name));
            let operator = schema
                .map_or_else(|| operator.to_string(), |schema| format!("OPERATOR({schema}.{operator})"));
            format!("{}{} WITH {operator}", key_text(catalog, table, key, style), index.key_words(place))
        })
        .collect();
    let mut text = format!("EXCLUDE USING {method} ({})", keys.join(", "));
    if !index.include.is_empty() {
        text.push_str(&format!(" INCLUDE ({})", column_list(table, &index.include)));
    }
    text.push_str(&index.declared.options.clause());
    if let Some(predicate) = &index.predicate {
        text.push_str(&format!(" WHERE ({})", print::expression(catalog, predicate, style)));
    }
    Some(text + timing_words(index.timing))
}

/// The PRIMARY KEY or UNIQUE constraint of an index, up to its options.
pub fn key_constraint_text(table: &Table, index: &Index) -> String {
    let kind = if index.declared.is_primary { "PRIMARY KEY" } else { "UNIQUE" };
    let period = if index.declared.has_period { " WITHOUT OVERLAPS" } else { "" };
    let mut text = format!(
        "{kind}{} ({}{period})",
        index.nulls_words(),
        column_list(table, &table.declared_keys(index))
    );
    if !index.include.is_empty() {
        text.push_str(&format!(" INCLUDE ({})", column_list(table, &index.include)));
    }
    text
}

/// NOT NULL as the constraint of a table.
pub fn not_null_text(column: &Column) -> String {
    let declared = &column.declared.not_null;
    format!(
        "NOT NULL {}{}{}",
        quoted(&column.name),
        if declared.no_inherit { " NO INHERIT" } else { "" },
        if declared.unchecked { " NOT VALID" } else { "" }
    )
}

/// The columns on one side of a foreign key.
pub fn foreign_key_columns(table: &Table, key: &ForeignKey, ordinals: &[usize]) -> String {
    match ordinals.split_last() {
        Some((period, others)) if key.comparison == KeyComparison::Period => {
            format!("{}, PERIOD {}", column_list(table, others), column_list(table, &[*period]))
        }
        _ => column_list(table, ordinals),
    }
}

fn referenced_index(catalog: &Catalog, key: &ForeignKey) -> i64 {
    let Some(target) = catalog.table_by_id(key.target) else { return 0 };
    let same = |ordinals: &[usize]| {
        ordinals.len() == key.target_columns.len()
            && ordinals.iter().all(|it| key.target_columns.contains(it))
    };
    if same(&target.primary_key) {
        return oids::primary_key(target);
    }
    let is_it = |index: &&Index| index.is_key() && same(&target.declared_keys(index));
    target.indexes.iter().find(is_it).map_or(0, |index| oids::of(index.id()))
}

fn foreign_key_text(catalog: &Catalog, table: &Table, key: &ForeignKey) -> String {
    let target = catalog.table_by_id(key.target);
    let name = target.map_or_else(String::new, |it| visible_name(catalog, &it.name));
    let columns =
        target.map_or_else(String::new, |target| foreign_key_columns(target, key, &key.target_columns));
    let mut text = format!(
        "FOREIGN KEY ({}) REFERENCES {name}({columns})",
        foreign_key_columns(table, key, &key.columns)
    );
    if key.match_full {
        text.push_str(" MATCH FULL");
    }
    for (word, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        let action = match action {
            Action::NoAction => continue,
            Action::Restrict => "RESTRICT",
            Action::Cascade => "CASCADE",
            Action::SetNull => "SET NULL",
            Action::SetDefault => "SET DEFAULT",
        };
        text.push_str(&format!(" ON {word} {action}"));
        if word == "DELETE" && !key.delete_columns.is_empty() {
            text.push_str(&format!(" ({})", column_list(table, &key.delete_columns)));
        }
    }
    text.push_str(timing_words((key.deferrable, key.deferred)));
    text + key.validity_words()
}
