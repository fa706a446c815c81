//! Rows above the names that group columns, as the merged cells of a spreadsheet are saved: a text, and nothing beside it (or the same
//! again) where the names below go on.
//!
//! 1. They are sure only above names whose columns have numbers, dates or the like. Where all is text, the first row may as well name
//!    some columns and the second be data: that is for the user to say.
//! 2. A row of units is below names that are complete, or under one group at most. It is not taken for names.

use super::infer::{ColumnType, is_year};

/// Rows that may group columns.
const COUNT_MAX: usize = 3;
/// What people write where there is no value: a row that has it is data.
pub const NOTHING: [&str; 12] =
    ["\\n", "na", "n/a", "n.a.", "#n/a", "nan", "null", "none", "unknown", "-", "?", "."];

/// How many of the first rows group columns, and whether that is sure.
pub fn count<'t>(rows: &[Vec<&'t str>]) -> Option<(usize, bool)> {
    // Separators at the ends of lines make no columns.
    let last = rows.iter().filter_map(|row| row.iter().rposition(|text| !text.is_empty())).max()?;
    let text = |row: &Vec<&'t str>, column: usize| row.get(column).copied().unwrap_or("");
    let rows: Vec<Vec<&str>> =
        rows.iter().map(|row| (0..=last).map(|column| text(row, column)).collect()).collect();
    (1..=COUNT_MAX).find_map(|count| {
        let (names, below) = rows.get(count..)?.split_first()?;
        let groups: Vec<Vec<&str>> = rows[..count].iter().map(|row| merged(row)).collect();
        let is_sure = fits(&groups, names, below)?;
        (is_sure || count == 1).then_some((count, is_sure))
    })
}

/// A text that is repeated stands once, as if its cells were one.
fn merged<'t>(row: &[&'t str]) -> Vec<&'t str> {
    let is_repeated = |column: usize| column > 0 && row[column] == row[column - 1];
    (0..row.len()).map(|column| if is_repeated(column) { "" } else { row[column] }).collect()
}

/// Whether `groups` may stand above `names`, and whether they must.
fn fits(groups: &[Vec<&str>], names: &[&str], below: &[Vec<&str>]) -> Option<bool> {
    let width = names.len();
    // In the cell of a column before it.
    let continues = |group: &[&str], column: usize| {
        let begins = group[..column].iter().any(|text| !text.is_empty());
        begins && group[column].is_empty() && !names[column].is_empty()
    };
    let begins = |group: &[&str], column: usize| {
        !group[column].is_empty() && column + 1 < width && continues(group, column + 1)
    };
    let is_grouped =
        |column: usize| groups.iter().any(|group| continues(group, column) || begins(group, column));
    let columns = || 0..width;
    let is_full = names.iter().all(|name| !name.is_empty());
    // Cells may be merged downwards, too: those of all columns without a group.
    let is_below_groups = columns().all(|column| {
        names[column].is_empty() != is_grouped(column)
            && groups.iter().any(|group| !group[column].is_empty() || is_grouped(column))
    });
    let is_data = |text: &&str| NOTHING.contains(&text.to_ascii_lowercase().as_str());
    let recurs = |column: usize| {
        !names[column].is_empty() && below.iter().any(|row| row.get(column) == Some(&names[column]))
    };
    let has_data = names.iter().chain(groups.iter().flatten()).any(is_data) || columns().any(recurs);
    let all_group = groups.iter().all(|group| columns().any(|column| begins(group, column)));
    if width < 3 || !(is_full || is_below_groups) || !all_group || has_data {
        return None;
    }
    let is_text = |column: usize| ColumnType::of(names[column]) == ColumnType::Text;
    if !columns().all(|column| is_text(column) || is_year(names[column])) {
        return None;
    }
    let typed: Vec<usize> = columns().filter(|column| is_typed(below, *column)).collect();
    let is_above_values = typed.iter().any(|column| is_text(*column));
    let group_count = |group: &Vec<&str>| columns().filter(|column| begins(group, *column)).count();
    let has_several = groups.iter().any(|group| group_count(group) > 1);
    Some(
        typed.len() > 1
            && is_above_values
            && typed.iter().any(|column| is_grouped(*column))
            && (is_full || has_several),
    )
}

/// Whether most values of a column are no texts.
fn is_typed(rows: &[Vec<&str>], column: usize) -> bool {
    let values = rows.iter().filter_map(|row| row.get(column)).filter(|text| !text.is_empty());
    let (texts, others): (Vec<&str>, Vec<&str>) =
        values.partition(|text| ColumnType::of(text) == ColumnType::Text);
    others.len() > texts.len()
}

/// The names of columns below their groups. Of equal names the groups say which; where cells are merged downwards, the name is above.
pub fn names_below(groups: &[Vec<String>], names: &[String]) -> Vec<String> {
    let name = |(column, name): (usize, &String)| {
        let is_repeated = names.iter().filter(|other| *other == name).count() > 1;
        let own = groups.iter().rev().filter_map(|group| group.get(column)).find(|text| !text.is_empty());
        match (name.is_empty(), is_repeated) {
            (true, _) => own.cloned().unwrap_or_default(),
            (false, true) => {
                let above = groups
                    .iter()
                    .filter_map(|group| group.iter().take(column + 1).rev().find(|text| !text.is_empty()));
                above.chain([name]).cloned().collect::<Vec<_>>().join("_")
            }
            (false, false) => name.clone(),
        }
    };
    names.iter().enumerate().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The groups of a text, if any: `(rows, sure?)`, and the names.
    fn check(text: &str, expected: Option<(usize, bool)>, names: &[&str]) {
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split(',').collect()).collect();
        let found = count(&rows);
        assert_eq!(found, expected, "{text}");
        let owned: Vec<Vec<String>> =
            rows.iter().map(|row| row.iter().map(|it| it.to_string()).collect()).collect();
        let count = found.map_or(0, |(count, is_sure)| if is_sure { count } else { 0 });
        assert_eq!(names_below(&owned[..count], &owned[count]), names, "{text}");
    }

    #[test]
    fn groups() {
        let names = ["id", "name", "day", "amount", "tax"];
        let rows = "id,name,day,amount,tax\n1,a,2024-01-01,5,2\n2,b,2024-01-02,6,2\n";
        check(&format!("Details,,,Values,\n{rows}"), Some((1, true)), &names);
        check(&format!("Details,Details,Details,Values,Values\n{rows}"), Some((1, true)), &names);
        let ends = rows.replace('\n', ",\n");
        check(
            &format!("Details,,,Values,,\n{ends}"),
            Some((1, true)),
            &["id", "name", "day", "amount", "tax", ""],
        );
        // Of equal names the group tells which.
        let names = ["id", "2023_sum", "tax", "2024_sum", "paid"];
        check("Who,2023,,2024,\nid,sum,tax,sum,paid\n1,2,3,4,5\n", Some((1, true)), &names);
        check(
            "2023,,,,2024,,,\nQ1,,Q2,,Q1,,Q2,\na,b,a,b,a,b,a,c\n1,2,3,4,5,6,7,8\n",
            Some((2, true)),
            &["2023_Q1_a", "2023_Q1_b", "2023_Q2_a", "2023_Q2_b", "2024_Q1_a", "2024_Q1_b", "2024_Q2_a", "c"],
        );
        let names = ["id", "name", "2023", "2024", "rate"];
        check("Who,,Sales,,\nid,name,2023,2024,rate\n1,a,1500,1750,0.25\n", Some((1, true)), &names);
        // Merged downwards, too.
        let names = ["id", "2023_q1", "2023_q2", "2024_q1", "2024_q2"];
        check("id,2023,,2024,\n,q1,q2,q1,q2\n1,2,3,4,5\n", Some((1, true)), &names);
        // Units below the names.
        let names = ["id", "name", "weight", "height"];
        check("Who,,Body,\nid,name,weight,height\n,,kg,m\n1,x,70,1.8\n2,y,80,1.7\n", Some((1, true)), &names);
    }

    #[test]
    fn no_groups() {
        // Units.
        check("id,weight,height\n,kg,m\n1,70,1.8\n2,80,1.7\n", None, &["id", "weight", "height"]);
        check("id,weight,height,\n,kg,m,\n1,70,1.8,\n", None, &["id", "weight", "height", ""]);
        check("id,weight,\n,kg,m\n1,70,1.8\n2,80,1.7\n", Some((1, false)), &["id", "weight", ""]);
        // Columns without a name.
        check("name,,age,n\nAnn,x,NA,NA\nBob,y,5,6\n", None, &["name", "", "age", "n"]);
        check(",a,b\nx,y,z\nv,w,u\n", None, &["", "a", "b"]);
        check("id,value,,note\nA1,few,x,foo\nA2,5,y,bar\nA3,6,z,foo\n", None, &["id", "value", "", "note"]);
        // It may be so or so.
        check("name,,city,\nAnn,x,Bonn,y\nBob,v,Ulm,w\n", Some((1, false)), &["name", "", "city", ""]);
    }
}
