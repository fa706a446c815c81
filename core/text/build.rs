//! Writes the lists of stop words that `src/language.rs` includes, so that the binary has only those that it uses.
#![expect(clippy::disallowed_methods, reason = "a build script is no part of the sans-IO core")]

/// A language's code, the words that PostgreSQL's list lacks, and those that only it has.
const LISTS: [(&str, &str, &str); 15] = [
    ("da", "", ""),
    ("de", "dass unsere unserem unseren unseres", "unse unsem unsen unses"),
    (
        "en",
        "ain aren couldn d didn doesn hadn hasn haven isn ll m ma mightn mustn needn o re shan shouldn ve wasn weren won wouldn y",
        "",
    ),
    ("es", "vosotras vosotros", "vosostras vosostros"),
    ("fi", "", ""),
    ("fr", "ils les", ""),
    ("hu", "elsõ elõ elõször elõtt õ õk õket", "első elő először előtt ő ők őket"),
    ("it", "", ""),
    ("ne", "", ""),
    ("nl", "", ""),
    ("no", "", ""),
    ("pt", "estar haver ser é", ""),
    ("ru", "", ""),
    ("sv", "", ""),
    ("tr", "", ""),
];

fn main() -> std::io::Result<()> {
    let folder = std::path::PathBuf::from(std::env::var_os("OUT_DIR").unwrap_or_default());
    for (code, removed, added) in LISTS {
        let is_kept = |word: &&str| !word.contains('\'') && !removed.split(' ').any(|it| it == *word);
        let kept = stop_words::get(code).iter().map(|it| it.trim()).filter(is_kept);
        let mut words: Vec<&str> = kept.chain(added.split_whitespace()).collect();
        words.sort_unstable();
        std::fs::write(folder.join(code), words.join("\n"))?;
    }
    std::io::Write::write_all(&mut std::io::stdout(), b"cargo::rerun-if-changed=build.rs\n")
}
