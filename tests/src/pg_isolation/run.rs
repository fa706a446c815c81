//! One interleaving: each session on a thread of its own. The next step is started when every step under way has ended or waits for a
//! lock; the database says how many wait.

use super::spec::{Spec, Start, Told};
use super::{Outcome, Turn, in_order};
use crate::pg_regress::{score, script};
use orrerydb::{Connection, Database, Interrupt};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

/// A step that neither ends nor waits for a lock for so long is cancelled.
const TIMEOUT: Duration = Duration::from_secs(20);

/// What an interleaving came to.
#[derive(Debug, Default)]
pub struct Run {
    /// Turn by turn.
    pub turns: Vec<Turn>,
    /// Statements of a setup that failed.
    pub refused: Vec<String>,
    /// What a check of the whole database says afterwards.
    pub damage: Vec<String>,
}

/// Runs an interleaving in a fresh database. Errors: it cannot be opened.
pub fn permutation(spec: &Spec, starts: &[Start]) -> Result<Run, String> {
    let database = Database::in_memory().map_err(|error| error.to_string())?;
    let mut run = Run::default();
    let mut control = connect(&database);
    for sql in &spec.setups {
        set_up(&mut control, sql, &mut run.refused);
    }
    let (tell, told) = channel();
    std::thread::scope(|scope| {
        let mut sessions = Vec::new();
        for (number, session) in spec.sessions.iter().enumerate() {
            let mut connection = connect(&database);
            if let Some(sql) = &session.setup {
                set_up(&mut connection, sql, &mut run.refused);
            }
            let (ask, asked) = channel::<String>();
            sessions.push(Running { ask, interrupt: connection.interrupt_handle(), step: None });
            let tell = tell.clone();
            scope.spawn(move || {
                while let Ok(sql) = asked.recv() {
                    // Nobody listens any more when the interleaving was given up.
                    let _ = tell.send((number, perform(&mut connection, &sql)));
                }
            });
        }
        Stage { spec, database: &database, sessions, told, run: &mut run }.play(starts);
    });
    let problems = database.check().map_or_else(
        |error| vec![error.to_string()],
        |(_, problems)| problems.iter().map(ToString::to_string).collect(),
    );
    run.damage = problems;
    Ok(run)
}

struct Running {
    ask: Sender<String>,
    interrupt: Interrupt,
    step: Option<UnderWay>,
}

/// A step that was started and whose end was not told yet.
struct UnderWay {
    name: String,
    told: Vec<Told>,
    /// What it gave, once it has ended.
    outcomes: Option<Vec<Outcome>>,
}

struct Stage<'a> {
    spec: &'a Spec,
    database: &'a Database,
    sessions: Vec<Running>,
    told: Receiver<(usize, Vec<Outcome>)>,
    run: &'a mut Run,
}

impl Stage<'_> {
    fn play(mut self, starts: &[Start]) {
        for start in starts {
            let session = start.step.0;
            // What the session still does comes first, however long that takes.
            while self.sessions[session].step.is_some() {
                self.wait(Some(session));
                self.tell();
            }
            let step = self.spec.step(start.step);
            self.run.turns.push(Turn { step: step.name.clone(), ended: Vec::new() });
            let mut told = start.told.clone();
            self.sessions[session].step =
                Some(UnderWay { name: step.name.clone(), told: told.clone(), outcomes: None });
            let _ = self.sessions[session].ask.send(step.sql.clone());
            self.wait(None);
            self.tell();
            told.retain(|it| *it != Told::AfterNext);
            if let Some(step) = &mut self.sessions[session].step {
                step.told = told;
            }
        }
        while self.sessions.iter().any(|it| it.step.is_some()) {
            let first = self.sessions.iter().position(|it| it.step.is_some());
            self.wait(first);
            self.tell();
        }
        for turn in &mut self.run.turns {
            turn.ended.sort_by(|one, other| one.0.cmp(&other.0));
        }
    }

    /// Until every step has ended or waits for a lock, and that of `session` has ended.
    fn wait(&mut self, session: Option<usize>) {
        let since = Instant::now();
        let mut is_cancelled = false;
        loop {
            let running = |it: &&Running| it.step.as_ref().is_some_and(|step| step.outcomes.is_none());
            let count = self.sessions.iter().filter(running).count();
            let is_needed = session.is_some_and(|it| running(&&self.sessions[it]));
            if count == 0 || !is_needed && self.database.stats().lock_wait_count >= count as u64 {
                return;
            }
            if let Ok((session, outcomes)) = self.told.recv_timeout(Duration::from_micros(200)) {
                if let Some(step) = &mut self.sessions[session].step {
                    step.outcomes = Some(outcomes);
                }
            } else if since.elapsed() > TIMEOUT && !is_cancelled {
                is_cancelled = true;
                self.sessions.iter().for_each(|it| it.interrupt.interrupt());
            }
        }
    }

    /// Notes the ends that may be told.
    fn tell(&mut self) {
        loop {
            let under_way: Vec<String> =
                self.sessions.iter().filter_map(|it| Some(it.step.as_ref()?.name.clone())).collect();
            let may_be_told = |step: &UnderWay| {
                step.outcomes.is_some()
                    && step.told.iter().all(|it| match it {
                        Told::AfterNext => false,
                        Told::AfterStep(name) => !under_way.contains(name),
                    })
            };
            let place = self.sessions.iter().position(|it| it.step.as_ref().is_some_and(may_be_told));
            let Some(step) = place.and_then(|place| self.sessions[place].step.take()) else { return };
            if let Some(turn) = self.run.turns.last_mut() {
                turn.ended.push((step.name, step.outcomes.unwrap_or_default()));
            }
        }
    }
}

/// The last statement may be without its semicolon.
fn statements(sql: &str) -> Vec<script::Step> {
    script::steps(&format!("{sql}\n;"))
}

/// A connection with the settings that PostgreSQL's tester has.
fn connect(database: &Database) -> Connection {
    let mut connection = database.connect();
    score::set_options(&mut connection);
    connection
}

/// Runs a setup statement by statement: what is refused is noted, and the rest may do without it.
fn set_up(connection: &mut Connection, sql: &str, refused: &mut Vec<String>) {
    for step in statements(sql) {
        if let Err(error) = connection.run(&step.text) {
            let text = step.text.split_whitespace().collect::<Vec<_>>().join(" ");
            refused.push(format!("{} {}: {text}", error.code(), error.message()));
        }
    }
}

/// Runs the statements of a step, in one transaction, until one fails.
fn perform(connection: &mut Connection, sql: &str) -> Vec<Outcome> {
    let statements = statements(sql);
    let is_alone = statements.len() > 1
        && connection.transaction_status().is_none()
        && !statements.iter().any(|it| is_control(&it.text));
    let mut outcomes = Vec::new();
    if is_alone {
        let _ = connection.run("begin");
    }
    for statement in &statements {
        match score::rows(connection, &statement.text, "") {
            Ok(score::Actual::Rows(rows)) => outcomes.push(Outcome::Rows(in_order(sql, rows))),
            Ok(_) => {}
            Err(error) => {
                outcomes.push(Outcome::Failed(format!("{} {}", error.code(), error.message())));
                break;
            }
        }
    }
    if is_alone {
        let _ = connection.run("commit");
    }
    outcomes
}

fn is_control(sql: &str) -> bool {
    let first = sql.split(|it: char| !it.is_alphabetic()).next().unwrap_or_default().to_ascii_lowercase();
    matches!(first.as_str(), "begin" | "start" | "commit" | "end" | "rollback" | "abort")
}
