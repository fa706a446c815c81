//! Tables with rows and indexes, from a seed.

use super::draw::Draw;
use super::query::Ty;

/// A column of a table.
#[derive(Clone, Debug)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// As CREATE TABLE says it.
    pub sql_type: &'static str,
    /// What it holds.
    pub ty: Ty,
    /// NOT NULL.
    pub is_not_null: bool,
}

/// Something that an index is on, so that queries ask for it now and then: a text in which `$` stands for the table's alias.
#[derive(Clone, Debug)]
pub struct Indexed {
    /// The text.
    pub form: String,
    /// What it gives; a condition is that of a partial index.
    pub ty: Ty,
}

/// A table with its rows, as SQL literals.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its name.
    pub name: String,
    /// Its columns; the first is `id`, which is unique.
    pub columns: Vec<Column>,
    /// The primary key's columns, `id` among them.
    pub primary_key: Vec<usize>,
    /// Rows of literals.
    pub rows: Vec<Vec<String>>,
    /// Indexes: what comes after the table's name.
    pub indexes: Vec<String>,
    /// Expressions and conditions of the indexes.
    pub indexed: Vec<Indexed>,
}

impl Table {
    /// CREATE TABLE.
    pub fn create(&self) -> String {
        let column = |it: &Column| {
            format!("{} {}{}", it.name, it.sql_type, if it.is_not_null { " NOT NULL" } else { "" })
        };
        let columns: Vec<String> = self.columns.iter().map(column).collect();
        let key: Vec<&str> = self.primary_key.iter().map(|at| self.columns[*at].name.as_str()).collect();
        let unique = if key.len() > 1 { ", UNIQUE (id)" } else { "" };
        format!(
            "CREATE TABLE {} ({}, PRIMARY KEY ({}){unique})",
            self.name,
            columns.join(", "),
            key.join(", ")
        )
    }

    /// INSERT statements of some rows each.
    pub fn inserts(&self) -> Vec<String> {
        let values = |rows: &[Vec<String>]| {
            let rows: Vec<String> = rows.iter().map(|row| format!("({})", row.join(", "))).collect();
            format!("INSERT INTO {} VALUES {}", self.name, rows.join(", "))
        };
        self.rows.chunks(200).map(values).collect()
    }

    /// CREATE INDEX statements.
    pub fn create_indexes(&self) -> Vec<String> {
        let index = |(number, on): (usize, &String)| {
            format!("CREATE INDEX {}_i{number} ON {} {on}", self.name, self.name)
        };
        self.indexes.iter().enumerate().map(index).collect()
    }

    /// A query of all its rows that reads alike everywhere: a truth value as a number.
    pub fn all_rows(&self) -> String {
        let column = |it: &Column| match it.ty {
            Ty::Bool => format!("CASE WHEN {0} THEN 1 WHEN NOT {0} THEN 0 END", it.name),
            _ => it.name.clone(),
        };
        let columns: Vec<String> = self.columns.iter().map(column).collect();
        format!("SELECT {} FROM {} ORDER BY id", columns.join(", "), self.name)
    }

    /// The columns as expressions see them.
    pub fn visible_columns(&self) -> Vec<(String, Ty)> {
        self.columns.iter().map(|it| (it.name.clone(), it.ty)).collect()
    }
}

/// Tables with rows.
pub fn tables(rng: &mut Draw) -> Vec<Table> {
    let count = rng.range(2..5);
    let big = if rng.chance(1, 100) { rng.below(count) } else { count };
    (0..count).map(|number| table(rng, number, number == big)).collect()
}

fn table(rng: &mut Draw, number: u64, is_big: bool) -> Table {
    let id = Column { name: "id".into(), sql_type: "INTEGER", ty: Ty::Int, is_not_null: true };
    let mut columns = vec![id];
    for other in 0..rng.range(1..5) {
        let (sql_type, ty) = *rng.pick(&[
            ("INTEGER", Ty::Int),
            ("INTEGER", Ty::Int),
            ("BIGINT", Ty::Int),
            ("SMALLINT", Ty::Int),
            ("TEXT", Ty::Text),
            ("TEXT", Ty::Text),
            ("DOUBLE PRECISION", Ty::Real),
            (DECIMAL, Ty::Real),
            ("BOOLEAN", Ty::Bool),
        ]);
        let name = format!("{}{other}", ["k", "v"][rng.below(2) as usize]);
        columns.push(Column { name, sql_type, ty, is_not_null: rng.chance(1, 5) });
    }
    let mut primary_key = vec![0];
    if columns[1].is_not_null && rng.chance(1, 2) {
        primary_key.insert(rng.below(2) as usize, 1);
    }
    let rows = rows(rng, &columns, is_big);
    let mut table =
        Table { name: format!("t{number}"), columns, primary_key, rows, indexes: vec![], indexed: vec![] };
    for _ in 0..rng.below(4) {
        index(rng, &mut table);
    }
    table
}

fn rows(rng: &mut Draw, columns: &[Column], is_big: bool) -> Vec<Vec<String>> {
    // Few rows show as much, and a subquery in a join of three tables runs for each of their triples.
    let row_count = match is_big {
        true => rng.range(1000..1600),
        false if rng.chance(1, 25) => 40,
        false => *rng.pick(&[0, 1, 2, 3, 4, 5, 6, 8, 11, 16]),
    };
    let spread = if is_big { *rng.pick(&[7, 200]) } else { *rng.pick(&[3, 8, 30]) };
    let mut ids: Vec<u64> = (0..row_count).collect();
    if rng.chance(1, 2) {
        rng.shuffle(&mut ids);
    }
    // One in so many is NULL.
    let nulls: Vec<u64> =
        columns.iter().map(|it| if it.is_not_null { 0 } else { *rng.pick(&[7, 7, 7, 2, 40]) }).collect();
    let mut row = |id: u64| {
        let mut row = vec![id.to_string()];
        for (column, one_in) in columns.iter().zip(&nulls).skip(1) {
            let is_null = *one_in > 0 && rng.chance(1, *one_in);
            row.push(if is_null { "NULL".into() } else { literal(rng, column.ty, spread) });
        }
        row
    };
    ids.into_iter().map(&mut row).collect()
}

/// On one to three columns or an expression, of all rows or some.
fn index(rng: &mut Draw, table: &mut Table) {
    let mut keys: Vec<String> = Vec::new();
    for _ in 0..rng.range(1..4) {
        let column = rng.pick(&table.columns).clone();
        let expression = match column.ty {
            Ty::Int => *rng.pick(&["({} % 4)", "abs({})", "({} + 1)"]),
            Ty::Text => *rng.pick(&["lower({})", "substr({}, 1, 2)"]),
            Ty::Real | Ty::Bool => "",
        };
        let is_expression = !expression.is_empty() && rng.chance(1, 5);
        let key = if is_expression {
            let form = expression.replace("{}", &format!("$.{}", column.name));
            table.indexed.push(Indexed { form, ty: column.ty });
            format!("({})", expression.replace("{}", &column.name))
        } else {
            column.name.clone()
        };
        if keys.iter().all(|it| it.trim_end_matches(" DESC") != key) {
            keys.push(if rng.chance(1, 4) { key + " DESC" } else { key });
        }
    }
    let mut on = format!("({})", keys.join(", "));
    if rng.chance(1, 5) {
        let column = rng.pick(&table.columns).clone();
        let condition = match column.ty {
            Ty::Int => *rng.pick(&["{} > 3", "{} IS NOT NULL", "{} = 1"]),
            Ty::Text => *rng.pick(&["{} = 'a'", "{} IS NULL", "{} > 'ab'"]),
            Ty::Real => "{} >= 0.5e0",
            Ty::Bool => "{}",
        };
        let form = format!("({})", condition.replace("{}", &format!("$.{}", column.name)));
        table.indexed.push(Indexed { form, ty: Ty::Bool });
        on += &format!(" WHERE {}", condition.replace("{}", &column.name));
    }
    table.indexes.push(on);
}

/// A type of fixed scale: what is assigned to it is rounded, which SQLite does not do.
pub const DECIMAL: &str = "NUMERIC(8,2)";

const WORDS: [&str; 10] = ["'a'", "'b'", "'ab'", "'abc'", "''", "'B'", "'a b'", "'zz'", "'ba'", "'%'"];

/// A literal of a type, one of about `spread`.
pub fn literal(rng: &mut Draw, ty: Ty, spread: u64) -> String {
    match ty {
        Ty::Int => (rng.below(spread) as i64 - spread as i64 / 4).to_string(),
        Ty::Text => (*rng.pick(&WORDS)).to_owned(),
        Ty::Real => format!("{}e0", (rng.below(spread * 2) as f64 - spread as f64 / 2.0) / 2.0),
        Ty::Bool => (*rng.pick(&["TRUE", "FALSE"])).to_owned(),
    }
}
