//! No result is thrown away silently. It goes to `best_effort`, or a comment just above says why nobody needs it.
//!
//! The compiler refuses an unused result. This finds the ways around that: `let _ =` with a call, and `drop` or `.ok()` with awaited work or
//! an operation on files.

use super::tree::{File, Tree};

/// Their results are guards: dropping one at once only waits for whoever holds it.
const LOCKS: [&str; 2] = [".lock().await", ".enter().await"];
/// One comment may explain a few lines of cleaning up. Awaited work needs a comment of its own.
const EXPLAINED_LINE_COUNT: usize = 3;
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
    for (start, opening) in
        ["drop(", "let _ = ", ".await.ok();"].into_iter().flat_map(|opening| file.code.match_indices(opening))
    {
        let before = &file.code[..start];
        let discarded = expression(&file.code[start + opening.len()..]);
        let is_awaited = discarded.ends_with(".await") && !LOCKS.iter().any(|lock| discarded.ends_with(lock));
        let is_discard = match opening {
            "drop(" => !before.ends_with(['_', '.']) && (is_awaited || discarded.contains("fs::")),
            // A tuple only marks parameters as used, and formatting into a string cannot fail.
            "let _ = " => {
                is_awaited
                    || discarded.contains('(')
                        && !["(", "write!", "writeln!"].iter().any(|start| discarded.starts_with(start))
            }
            _ => before
                .rsplit(';')
                .next()
                .is_some_and(|statement| !statement.contains(" =") && !statement.contains("return ")),
        };
        if !is_discard {
            continue;
        }
        let index = file.code[..start].matches('\n').count();
        let reach = if is_awaited { 1 } else { EXPLAINED_LINE_COUNT };
        let is_explained =
            lines[..index].iter().rev().take(reach).any(|above| above.trim_start().starts_with("//"));
        if !is_explained && !file.test_lines.iter().any(|tests| tests.contains(&index)) {
            findings.push(format!(
                "{}:{}: a result is discarded: pass it to `best_effort`, or say why above",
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
            ("flush(db).await.ok();", 1),
            ("let _ = file.sync_data();", 1),
            ("drop(fs::remove_file(path));", 1),
            ("let flushed = flush(db).await.ok();", 0),
            ("drop(flush(db).await?);", 0),
            ("drop(round.enter().await);", 0),
        ] {
            assert_eq!(unexplained(&File::new("core/a.rs", code.to_owned())).len(), count, "{code}");
        }
    }
}
