//! The file that holds one failure. It is text: a head line, `orrery-replay FORMAT VERSION KIND CHECKSUM`, and a body.
//!
//! The body of the kind `seed` is here: lines of a name and a value. That of the kind `application` is in `sim/app`.

use crate::{SeedOptions, SeedReport, Trouble, Workload};
use orrery_base::hash::hash64;
use orrery_base::sim_hooks::InjectedBug;
use orrery_base::{Error, Result, SqlState};

const MAGIC: &str = "orrery-replay";
const FORMAT: &str = "1";
/// The release that introduced the format. A later one may plan, lock and time differently, which the trace hash shows.
const VERSION: &str = "0.1.0";

/// The largest file that is read.
pub const BYTES_MAX: usize = 64 << 20;

/// Puts the head line before a body.
pub fn seal(kind: &str, body: &str) -> String {
    format!("{MAGIC} {FORMAT} {VERSION} {kind} {}\n{body}", checksum(body))
}

/// Returns the kind and the body. Errors: 22023 for another sort of file, 0A000 for another version, XX001 for damage, 54000.
pub fn unseal(bytes: &[u8]) -> Result<(&str, &str)> {
    // Editors add a byte order mark, and blank lines at the end.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if !bytes.starts_with(MAGIC.as_bytes()) {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "this is not an Orrery replay file"));
    }
    if bytes.len() > BYTES_MAX {
        let message = format!("the replay file is larger than {} MB", BYTES_MAX >> 20);
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let text = std::str::from_utf8(bytes).map_err(|_| damaged("it is not UTF-8"))?;
    let (head, body) = text.trim_end().split_once('\n').ok_or_else(|| damaged("it is cut short"))?;
    match head.trim_end().splitn(6, ' ').collect::<Vec<_>>()[..] {
        [MAGIC, FORMAT, VERSION, kind, sum] if sum == checksum(body) => Ok((kind, body)),
        [MAGIC, FORMAT, VERSION, _, _] => Err(damaged("its checksum does not match")),
        [MAGIC, format, version, ..] if (format, version) != (FORMAT, VERSION) => {
            let [format, version] =
                [format, version].map(|it| it.escape_debug().take(20).collect::<String>());
            let message = format!(
                "the replay file is of Orrery {version} (format {format}), and this build reads those of Orrery {VERSION} (format {FORMAT})"
            );
            Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("Replay it with that version, or run the test again with this one."))
        }
        _ => Err(damaged("its first line is malformed")),
    }
}

/// XX001.
pub fn damaged(why: impl std::fmt::Display) -> Error {
    Error::new(SqlState::DATA_CORRUPTED, format!("the replay file is damaged: {why}"))
}

/// Line by line, so that a checkout that changes line ends does no harm.
fn checksum(body: &str) -> String {
    format!("{:016x}", body.lines().fold(0, |sum, line| hash64(sum, line.as_bytes())))
}

/// A run of the simulator's own workloads. The seed stands for schema, data, statements and faults.
pub struct SeedFile {
    pub seed: u64,
    pub options: SeedOptions,
    pub trace_hash: u64,
}

impl SeedFile {
    pub const KIND: &str = "seed";

    /// The whole file of a run.
    pub fn text_of(report: &SeedReport) -> String {
        let options = &report.options;
        let mut lines =
            vec![format!("seed {}", report.seed), format!("trace_hash {:016x}", report.trace_hash)];
        let workload = Workload::ALL.iter().find(|it| Some(it.0) == options.workload);
        lines.extend(workload.map(|it| format!("workload {}", it.1)));
        let without = Trouble::ALL.iter().filter(|it| options.without.contains(&it.0));
        lines.extend(without.map(|it| format!("without {}", it.1)));
        lines.extend(options.op_count_max.map(|it| format!("ops {it}")));
        lines.extend(options.bug.map(|it| format!("bug {it:?}")));
        lines.extend(options.canary.then(|| "canary on".to_owned()));
        seal(SeedFile::KIND, &(lines.join("\n") + "\n"))
    }

    /// Writes that file into the current directory. Returns a line for the user: the command that replays it, or why there is none.
    pub fn save(report: &SeedReport) -> String {
        let name = format!("orrery-seed-{}.replay", report.seed);
        match std::fs::write(&name, SeedFile::text_of(report)) {
            Ok(()) => format!("replay: orrery replay {name}"),
            Err(error) => format!("could not write {name}: {error}"),
        }
    }

    /// Errors: XX001.
    pub fn parse(body: &str) -> Result<SeedFile> {
        if !body.starts_with("seed ") {
            return Err(damaged("it has no seed"));
        }
        let mut file = SeedFile { seed: 0, options: SeedOptions::default(), trace_hash: 0 };
        for (index, line) in body.lines().enumerate() {
            file.read_line(line).ok_or_else(|| damaged(format_args!("line {} is malformed", index + 2)))?;
        }
        Ok(file)
    }

    fn read_line(&mut self, line: &str) -> Option<()> {
        let options = &mut self.options;
        match line.split_once(' ')? {
            ("seed", value) => self.seed = value.parse().ok()?,
            ("trace_hash", value) => self.trace_hash = u64::from_str_radix(value, 16).ok()?,
            ("workload", value) => options.workload = Some(Workload::named(value)?),
            ("without", value) => options.without.push(Trouble::ALL.iter().find(|it| it.1 == value)?.0),
            ("ops", value) => options.op_count_max = Some(value.parse().ok()?),
            ("bug", value) => options.bug = Some(InjectedBug::ALL.iter().find(|it| it.1 == value)?.0),
            ("canary", "on") => options.canary = true,
            _ => return None,
        }
        Some(())
    }
}
