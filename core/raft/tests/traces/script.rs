//! The form of the files: a command with arguments, lines of input, `----`, and the output up to an empty line.

use orrery_raft::{Action, NodeId};

pub struct Command {
    pub line: usize,
    pub name: String,
    /// `1` has no values; `index=3` one; `voters=(1,2)` two.
    pub arguments: Vec<(String, Vec<String>)>,
    pub input: String,
    /// Without indentation, lines of the logger, and the `ok` that stands for no output.
    pub expected: Vec<String>,
}

pub fn parse(text: &str) -> Vec<Command> {
    let mut lines = text.lines().map(str::trim).zip(1..).peekable();
    let mut commands = Vec::new();
    while let Some((head, line)) = lines.find(|it| !it.0.is_empty() && !it.0.starts_with('#')) {
        let input: Vec<&str> = lines.by_ref().map(|it| it.0).take_while(|it| *it != "----").collect();
        let is_logged =
            |line: &str| ["INFO ", "DEBUG ", "WARN ", "ERROR "].iter().any(|it| line.starts_with(it));
        let output = lines.by_ref().map(|it| it.0).take_while(|it| !it.is_empty());
        let expected = output.filter(|it| *it != "ok" && !is_logged(it)).map(str::to_owned).collect();
        let head = head.replace(", ", ",");
        let mut words = head.split_whitespace();
        let name = words.next().unwrap().to_owned();
        commands.push(Command {
            line,
            name,
            arguments: words.map(argument).collect(),
            input: input.join(" "),
            expected,
        });
    }
    commands
}

fn argument(word: &str) -> (String, Vec<String>) {
    let (key, values) = word.split_once('=').unwrap_or((word, ""));
    let values = values.split(['(', ',', ')']).filter(|it| !it.is_empty());
    (key.to_owned(), values.map(str::to_owned).collect())
}

impl Command {
    pub fn values(&self, key: &str) -> &[String] {
        self.arguments.iter().find(|it| it.0 == key).map_or(&[], |it| &it.1)
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.values(key).first().map(String::as_str)
    }

    pub fn is_on(&self, key: &str) -> bool {
        self.value(key) == Some("true")
    }

    pub fn numbers(&self, key: &str) -> Vec<u64> {
        self.values(key).iter().filter_map(|it| it.parse().ok()).collect()
    }

    pub fn number(&self, key: &str) -> Option<u64> {
        self.numbers(key).first().copied()
    }

    /// The arguments that are bare numbers.
    pub fn ids(&self) -> Vec<NodeId> {
        self.arguments.iter().filter_map(|it| it.0.parse().ok()).collect()
    }

    /// The input as actions: `v2 l3 r1`. Node 0 is nobody.
    pub fn actions(&self) -> Vec<(Action, NodeId)> {
        let action = |word: &str| {
            let (letter, id) = word.split_at(1);
            (ACTIONS.iter().find(|it| it.0 == letter).unwrap().1, id.parse().unwrap())
        };
        self.input.split_whitespace().map(action).filter(|it| it.1 != 0).collect()
    }
}

pub const ACTIONS: [(&str, Action); 4] =
    [("v", Action::AddVoter), ("l", Action::AddLearner), ("r", Action::Remove), ("u", Action::Update)];
