//! The ways a query is run, and what must be equal.

use super::changes::Change;
#[cfg(feature = "sqlite")]
use super::engines::Sqlite;
use super::engines::{Answer, Orrery, WAYS};
use super::forms::Form;
use super::mirror;
use super::query::{Expr, Query, Ty};
use super::tables::Table;
use orrerydb::{Database, Result};
use std::collections::BTreeMap;

/// Two answers that should be equal and are not, or a failure that should not be.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Which comparison.
    pub oracle: String,
    /// What was asked.
    pub sql: String,
    /// What the one said.
    pub expected: Answer,
    /// What the other said.
    pub actual: Answer,
}

impl Finding {
    /// Whether the same comparison fails in the same manner: by other rows, or by the same error.
    pub fn is_like(&self, other: &Finding) -> bool {
        let code = |answer: &Answer| answer.as_ref().err().map(|it| it.split(' ').next().map(str::to_owned));
        self.oracle == other.oracle
            && code(&self.actual) == code(&other.actual)
            && code(&self.expected) == code(&other.expected)
    }
}

/// The databases of one case.
pub struct Lab {
    /// With indexes, one session a way.
    ours: Vec<(&'static str, Orrery)>,
    /// Without indexes, never analysed, nothing checkpointed.
    bare: Orrery,
    #[cfg(feature = "sqlite")]
    sqlite: Sqlite,
    tables: Vec<Table>,
    /// Statements refused, by SQLSTATE; SQLite's under its name.
    pub refused: BTreeMap<String, u64>,
    /// Comparisons made.
    pub comparison_count: u64,
    /// A change was given up somewhere: the tables are no longer the same.
    pub is_over: bool,
}

impl Lab {
    /// Fresh databases with these tables.
    ///
    /// # Errors
    /// What creating them raises: a generator that makes wrong SQL.
    pub fn new(tables: &[Table]) -> Result<Self> {
        let (indexed, plain) = (Database::in_memory()?, Database::in_memory()?);
        let mut ours = vec![("default", Orrery::new(&indexed, None)?)];
        for way in WAYS {
            ours.push((way.0, Orrery::new(&indexed, Some(way))?));
        }
        let mut lab = Lab {
            ours,
            bare: Orrery::new(&plain, None)?,
            #[cfg(feature = "sqlite")]
            sqlite: Sqlite::new().expect("a database in memory opens"),
            tables: tables.to_vec(),
            refused: BTreeMap::new(),
            comparison_count: 0,
            is_over: false,
        };
        for table in tables {
            for sql in std::iter::once(table.create()).chain(table.inserts()) {
                lab.ours[0].1.run(&sql)?;
                lab.bare.run(&sql)?;
                #[cfg(feature = "sqlite")]
                lab.sqlite.run(&sql).expect("SQLite reads what the generator makes");
            }
            for sql in table.create_indexes() {
                lab.ours[0].1.run(&sql)?;
            }
        }
        if let Some(table) = mirror::mirrored(tables) {
            lab.ours[0].1.run(&mirror::create(table))?;
        }
        Ok(lab)
    }

    /// Folds the memtable into the tree and gathers statistics: the same rows, read from other places by other plans.
    ///
    /// # Errors
    /// What the statements raise.
    pub fn settle(&mut self) -> Result<()> {
        self.ours[0].1.run("CHECKPOINT")?;
        self.ours[0].1.run("ANALYZE")
    }

    /// Runs a query as it is, under the settings of one way, in SQLite, and by one more comparison in turn: without indexes, in another form,
    /// or in parts. More queries with fewer comparisons each find more in the same time than all comparisons for each query.
    pub fn query(&mut self, query: &Query, form: Form, way: usize) -> Option<Finding> {
        let sql = query.to_string();
        let expected = self.ours[0].1.answer(&sql);
        if let Err(code) = &expected {
            return self.refuse(&sql, &code.clone());
        }
        let is_ordered = !query.order.is_empty();
        let differs = |actual: &Answer| !same(&expected, actual, is_ordered);
        self.comparison_count += 1;
        let (name, session) = &mut self.ours[1 + way % WAYS.len()];
        let actual = session.answer(&sql);
        if differs(&actual) {
            return finding(name, &sql, expected, actual);
        }
        #[cfg(feature = "sqlite")]
        if !query.is_ours_only {
            self.comparison_count += 1;
            let actual = self.sqlite.answer(&sql);
            match &actual {
                Err(message) => {
                    *self.refused.entry(format!("SQLite: {message}")).or_default() += 1;
                }
                Ok(_) if differs(&actual) => return finding("SQLite", &sql, actual, expected),
                Ok(_) => {}
            }
        }
        match way % 3 {
            0 => self.without_indexes(&sql, expected, is_ordered),
            1 => self.other_form(query, &sql, form, expected),
            _ => self.partitions(query, expected),
        }
    }

    fn without_indexes(&mut self, sql: &str, expected: Answer, is_ordered: bool) -> Option<Finding> {
        self.comparison_count += 1;
        let actual = self.bare.answer(sql);
        if same(&expected, &actual, is_ordered) {
            return None;
        }
        finding("without indexes", sql, expected, actual)
    }

    fn other_form(&mut self, query: &Query, sql: &str, form: Form, expected: Answer) -> Option<Finding> {
        self.comparison_count += 1;
        let first = query.items[0].ty;
        let (other, actual) = (form.expected(&expected, first), form.answer(&mut self.ours[0].1, sql, first));
        if same(&other, &actual, !query.order.is_empty() && form.keeps_order()) {
            return None;
        }
        match actual {
            Err(error) => self.refuse(&format!("{form:?}: {sql}"), &error),
            _ => finding(&format!("{form:?}"), sql, other, actual),
        }
    }

    /// 0A000 says that something is not built, 54001 that it is too long; and there is what [`is_excused`] names. All else is a finding.
    fn refuse(&mut self, sql: &str, error: &str) -> Option<Finding> {
        let code = error.split(' ').next().unwrap_or(error);
        *self.refused.entry(if code == "0A000" { error.to_owned() } else { code.to_owned() }).or_default() +=
            1;
        match code {
            "0A000" | "22003" | "54001" | "57014" => None,
            _ => finding("error", sql, Ok(Vec::new()), Err(error.to_owned())),
        }
    }

    /// NoREC and ternary-logic partitioning.
    fn partitions(&mut self, query: &Query, rows: Answer) -> Option<Finding> {
        let filter = query.filter.clone()?;
        let is_plain = !query.is_grouped()
            && query.set.is_none()
            && query.limit.is_none()
            && !query.distinct
            && query.distinct_on == 0
            && !query.from.is_empty();
        if !is_plain {
            return None;
        }
        let session = &mut self.ours[0].1;
        let unfiltered = |item: Option<Expr>| {
            let items = item.map_or_else(|| query.items.clone(), |item| vec![item]);
            Query { filter: None, items, ..query.clone() }
        };
        let test = Expr::of("sum(CASE WHEN {} THEN 1 ELSE 0 END)", vec![filter.clone()], Ty::Int);
        let counting = unfiltered(Some(Expr::of("coalesce({}, 0)", vec![test], Ty::Int))).to_string();
        let counted = session.answer(&counting);
        let expected = rows.as_ref().map(|rows| vec![rows.len().to_string()]).map_err(Clone::clone);
        self.comparison_count += 1;
        if !is_excused(&counted) && counted != expected {
            return finding("NoREC", &counting, expected, counted);
        }
        if query.has_windows() {
            return None;
        }
        let mut parts = rows.unwrap_or_default();
        for form in ["(NOT {})", "({} IS NULL)"] {
            let part =
                Query { filter: Some(Expr::of(form, vec![filter.clone()], Ty::Bool)), ..query.clone() };
            match session.answer(&part.to_string()) {
                Ok(rows) => parts.extend(rows),
                failed if is_excused(&failed) => return None,
                failed => return finding("partition", &part.to_string(), Ok(Vec::new()), failed),
            }
        }
        let whole = unfiltered(None).to_string();
        let answer = session.answer(&whole);
        self.comparison_count += 1;
        if is_excused(&answer) || same(&Ok(parts.clone()), &answer, false) {
            return None;
        }
        finding("partition", &whole, Ok(parts), answer)
    }

    /// Whether a change took too long.
    fn gives_up(&mut self, answer: &Answer) -> bool {
        let is_late = |error: &String| error.starts_with("57014") || error == "interrupted";
        if answer.as_ref().is_err_and(is_late) {
            *self.refused.entry("57014, a change".to_owned()).or_default() += 1;
            self.is_over = true;
        }
        self.is_over
    }

    /// Runs a statement that changes rows everywhere, and compares all tables.
    pub fn change(&mut self, change: &Change) -> Option<Finding> {
        let ours = self.ours[0].1.change(&change.ours);
        let bare = self.bare.change(&change.common);
        self.comparison_count += 1;
        if self.gives_up(&ours) || self.gives_up(&bare) {
            return None;
        }
        if ours.is_ok() != bare.is_ok() || ours.is_ok() && !same(&bare, &ours, false) {
            return finding("without indexes", &change.ours, bare, ours);
        }
        if let Err(error) = &ours {
            return self.refuse(&change.ours, error);
        }
        #[cfg(feature = "sqlite")]
        {
            let theirs = self.sqlite.change(&change.common);
            if self.gives_up(&theirs) {
                return None;
            }
            if !same(&theirs, &ours, false) {
                return finding("SQLite", &change.common, theirs, ours);
            }
        }
        for table in self.tables.clone() {
            let all = table.all_rows();
            let ours = self.ours[0].1.answer(&all);
            let bare = self.bare.answer(&all);
            if ours != bare {
                return finding("without indexes", &change.ours, bare, ours);
            }
            #[cfg(feature = "sqlite")]
            {
                let theirs = self.sqlite.answer(&all);
                if theirs != ours {
                    return finding("SQLite", &change.ours, theirs, ours);
                }
            }
        }
        self.search_mirror()
    }

    fn search_mirror(&mut self) -> Option<Finding> {
        let (_, by_index) = self.ours.iter_mut().find(|it| it.0 == "enable_seqscan")?;
        for [search, plain] in mirror::searches(mirror::mirrored(&self.tables)?) {
            self.comparison_count += 1;
            let (expected, actual) = (self.bare.answer(&plain), by_index.answer(&search));
            if !is_excused(&expected) && !same(&expected, &actual, false) {
                return finding("triggers and GIN", &search, expected, actual);
            }
        }
        None
    }
}

/// Numbers may grow out of their range, and a query may take too long.
fn is_excused(answer: &Answer) -> bool {
    answer.as_ref().is_err_and(|code| code.starts_with("22003") || code.starts_with("57014"))
}

fn same(one: &Answer, other: &Answer, is_ordered: bool) -> bool {
    match (one, other) {
        (Ok(one), Ok(other)) if is_ordered => one == other,
        (Ok(one), Ok(other)) => {
            let (mut one, mut other) = (one.clone(), other.clone());
            one.sort_unstable();
            other.sort_unstable();
            one == other
        }
        // A row that one plan never looks at may be what the other fails on.
        (_, other) => is_excused(other),
    }
}

fn finding(oracle: &str, sql: &str, expected: Answer, actual: Answer) -> Option<Finding> {
    Some(Finding { oracle: oracle.to_owned(), sql: sql.to_owned(), expected, actual })
}
