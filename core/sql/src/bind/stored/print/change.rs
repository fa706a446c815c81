//! Prints INSERT, UPDATE, DELETE and MERGE, which the bodies of functions may hold.

use super::{Printer, Style};
use orrery_parse::ast::{
    Assignment, ConflictTarget, ExprKind, IndexKey, Insert, InsertSource, MatchKind, Merge, MergeAction,
    Name, OnConflict, Overriding, PartStep, Returning, RowAlias, Statement,
};
use orrery_types::catalog::Ref;

impl<'t> Printer<'t> {
    pub(super) fn statement(&mut self, statement: &'t Statement) {
        match statement {
            Statement::Query(query) => self.query(query, &[]),
            Statement::Insert(insert) => self.in_scope(&[], |printer| printer.insert(insert)),
            Statement::Update(update) => self.in_scope(&update.from, |printer| {
                printer.with(&update.with);
                printer.target("UPDATE ", &update.table, update.only, update.alias.as_ref());
                printer.assignments(&update.assignments);
                printer.items_of_from("FROM ", &update.from);
                printer.clause("WHERE ", -6, update.filter.as_ref());
                printer.returning(update.returning.as_ref());
            }),
            Statement::Delete(delete) => self.in_scope(&delete.using, |printer| {
                printer.with(&delete.with);
                printer.target("DELETE FROM ", &delete.table, delete.only, delete.alias.as_ref());
                printer.items_of_from("USING ", &delete.using);
                printer.clause("WHERE ", -6, delete.filter.as_ref());
                printer.returning(delete.returning.as_ref());
            }),
            Statement::Erase(erase) => self.in_scope(&[], |printer| {
                printer.target("ERASE FROM ", &erase.table, erase.only, erase.alias.as_ref());
                printer.clause("WHERE ", -6, erase.filter.as_ref());
            }),
            Statement::Merge(merge) => {
                self.in_scope(std::slice::from_ref(&merge.source), |printer| printer.merge(merge))
            }
            _ => {}
        }
    }

    fn target(&mut self, words: &str, table: &'t Name, only: bool, alias: Option<&'t Name>) {
        self.declare_as(alias, Some(table));
        self.begin(words);
        self.relation(table, only);
        if let Some(alias) = alias.filter(|it| !self.is_implied(it, table)) {
            self.push(" AS ");
            self.name(alias);
        }
    }

    fn returning(&mut self, clause: Option<&'t Returning>) {
        let Some(Returning { rows, items }) = clause else { return };
        self.line("RETURNING", -6);
        let mut has_aliases = false;
        for (row, default) in rows.iter().zip(RowAlias::DEFAULTS) {
            let Some(Ref::Range { number, .. }) = Ref::of(&row.name.text) else { continue };
            self.declare_as(Some(&row.name), None);
            if self.style == Style::Stored || self.range_name(number) != default {
                self.push(if has_aliases { ", " } else { " WITH (" });
                self.push(&format!("{} AS ", default.to_ascii_uppercase()));
                self.name(&row.name);
                has_aliases = true;
            }
        }
        self.push_if(has_aliases, ")");
        self.items(items, &[]);
    }

    fn assigned(&mut self, column: &Name, steps: &'t [PartStep]) {
        self.name(column);
        for step in steps {
            match step {
                PartStep::Field(name) => {
                    self.push(".");
                    self.name(name);
                }
                PartStep::Elements(subscripts) => self.subscripts(subscripts),
            }
        }
    }

    fn assignments(&mut self, assignments: &'t [Assignment]) {
        self.push(" SET ");
        self.separated(assignments, ", ", |printer, Assignment { column, part, value }| {
            // `(a, b) = (SELECT …)` is one assignment for each column.
            let place = match value.kind {
                ExprKind::SubqueryPart { part, width, .. } => Some((part == 0, part + 1 == width)),
                _ => None,
            };
            printer.push_if(matches!(place, Some((true, _))), "(");
            printer.assigned(column, part);
            if place.is_none_or(|(_, is_last)| is_last) {
                printer.push(if place.is_some() { ") = " } else { " = " });
                printer.expr(value, 0);
            }
        });
    }

    fn inserted_columns(&mut self, columns: &'t [Name], parts: &'t [Vec<PartStep>], overriding: Overriding) {
        for (place, column) in columns.iter().enumerate() {
            self.push(if place == 0 { " (" } else { ", " });
            self.assigned(column, parts.get(place).map_or(&[], Vec::as_slice));
        }
        self.push_if(!columns.is_empty(), ")");
        self.push(match overriding {
            Overriding::Nothing => "",
            Overriding::System => " OVERRIDING SYSTEM VALUE",
            Overriding::User => " OVERRIDING USER VALUE",
        });
    }

    fn insert(&mut self, insert: &'t Insert) {
        let Insert {
            with,
            table,
            alias,
            columns,
            parts,
            source,
            overriding,
            on_conflict,
            returning,
            fills_new_table: _,
        } = insert;
        self.with(with);
        self.target("INSERT INTO ", table, false, alias.as_ref());
        self.inserted_columns(columns, parts, *overriding);
        match source {
            InsertSource::Query(query) => {
                self.line("", -7);
                self.query(query, &[]);
            }
            InsertSource::Defaults | InsertSource::Materialized => self.push(" DEFAULT VALUES"),
        }
        on_conflict.iter().for_each(|it| self.on_conflict(it));
        self.returning(returning.as_ref());
    }

    fn on_conflict(&mut self, OnConflict { target, update, at: _ }: &'t OnConflict) {
        self.push(" ON CONFLICT");
        match target {
            ConflictTarget::All => {}
            ConflictTarget::Constraint(name) => {
                self.push(" ON CONSTRAINT ");
                self.name(name);
            }
            ConflictTarget::Keys { keys, filter, at: _ } => {
                self.push("(");
                self.separated(keys, ", ", |printer, key| match key {
                    IndexKey::Column(name) => printer.name(name),
                    IndexKey::Expr(_, expr) => {
                        printer.push("(");
                        printer.expr(expr, 0);
                        printer.push(")");
                    }
                });
                self.push(")");
                self.clause("WHERE ", -6, filter.as_ref());
            }
        }
        let Some(update) = update else { return self.push(" DO NOTHING") };
        self.push(" DO UPDATE");
        self.assignments(&update.assignments);
        self.clause("WHERE ", -6, update.filter.as_ref());
    }

    fn merge(&mut self, merge: &'t Merge) {
        self.with(&merge.with);
        self.target("MERGE INTO ", &merge.table, merge.only, merge.alias.as_ref());
        self.line("USING ", -5);
        self.item_of_from(&merge.source, true);
        self.clause("ON ", -5, Some(&merge.on));
        for clause in &merge.clauses {
            let words = match clause.kind {
                MatchKind::Matched => "WHEN MATCHED",
                MatchKind::NotMatchedByTarget => "WHEN NOT MATCHED",
                MatchKind::NotMatchedBySource => "WHEN NOT MATCHED BY SOURCE",
            };
            self.line(words, -5);
            self.clause("AND ", -4, clause.condition.as_ref());
            self.line("THEN ", -4);
            match &clause.action {
                MergeAction::Nothing => self.push("DO NOTHING"),
                MergeAction::Delete => self.push("DELETE"),
                MergeAction::Update(assignments) => {
                    self.push("UPDATE");
                    self.assignments(assignments);
                }
                MergeAction::Insert { values, .. } if values.is_empty() => self.push("INSERT DEFAULT VALUES"),
                MergeAction::Insert { columns, overriding, values } => {
                    self.push("INSERT");
                    self.inserted_columns(columns, &[], *overriding);
                    self.push(" VALUES (");
                    self.list(values);
                    self.push(")");
                }
            }
        }
        self.returning(merge.returning.as_ref());
    }
}
