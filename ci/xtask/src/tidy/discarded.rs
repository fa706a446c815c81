//! The result of awaited work is not thrown away silently. It goes to `best_effort`, or a comment on the line above says why nobody needs it.

use super::tree::{File, Tree};

/// Their results are guards: dropping one at once only waits for whoever holds it.
const LOCKS: [&str; 2] = [".lock().await", ".enter().await"];
/// These provoke failures, and judge what follows.
const TEST_RIGS: [&str; 2] = ["sim/", "chaos/"];

pub fn findings(tree: &Tree) -> Vec<String> {
    tree.rust_files()
        .filter(|file| !TEST_RIGS.iter().any(|rig| file.path.starts_with(rig)))
        .flat_map(unexplained)
        .collect()
}

fn unexplained(file: &File) -> Vec<String> {
    let lines = Vec::from_iter(file.text.lines());
    let mut findings = Vec::new();
    for (start, opening) in file.code.match_indices("drop(").chain(file.code.match_indices("let _ = ")) {
        let discarded = expression(&file.code[start + opening.len()..]);
        let is_in_name = file.code[..start].ends_with(['_', '.']);
        if is_in_name || !discarded.ends_with(".await") || LOCKS.iter().any(|lock| discarded.ends_with(lock))
        {
            continue;
        }
        let index = file.code[..start].matches('\n').count();
        let is_explained = lines[..index].last().is_some_and(|above| above.trim_start().starts_with("//"));
        if !is_explained && !file.test_lines.iter().any(|tests| tests.contains(&index)) {
            findings.push(format!(
                "{}:{}: an awaited result is discarded: pass it to `best_effort`, or say why above",
                file.path,
                index + 1
            ));
        }
    }
    findings
}

/// The code up to the end of the enclosing call or statement.
fn expression(code: &str) -> &str {
    let mut depth = 0;
    let end = code.find(|symbol| {
        depth += i32::from("([{".contains(symbol)) - i32::from(")]}".contains(symbol));
        depth < 0 || depth == 0 && symbol == ';'
    });
    code[..end.unwrap_or(code.len())].trim_end_matches([',', ' ', '\n'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_silent_discard_is_a_finding() {
        for (code, count) in [
            ("drop(flush(db).await);", 1),
            ("drop(\n    flush(db)\n    .await,\n);", 1),
            ("let _ = flush(db).await;", 1),
            ("// The next round repeats it.\ndrop(flush(db).await);", 0),
            ("drop(flush(db).await?);", 0),
            ("drop(round.enter().await);", 0),
        ] {
            assert_eq!(unexplained(&File::new("core/a.rs", code.to_owned())).len(), count, "{code}");
        }
    }
}
