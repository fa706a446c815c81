//! Automata: which spans of a text an expression, or a part of one, may have. Back references count as what their groups match:
//! a span that the automaton refuses is no match, one that it takes still has to be divided.

use super::dfa::{Dfa, GaveUp};
use super::invalid;
use super::parse::{Node, Parsed, Place, Set};
use super::subject::Subject;
use orrery_base::Result;
use regex_automata::Anchored;
use std::cell::{Cell, OnceCell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// States an expression may have in all.
const STATE_COUNT_MAX: usize = 50_000;
/// The work of starting a run, beside that for its states.
const RUN_WORK: usize = 100;
/// An automaton gets its DFA once it has done about the work that making one takes.
const WORK_BEFORE_DFA: usize = 20_000;
/// So many automata of an expression may have a DFA, which bounds its memory.
const DFA_COUNT_MAX: usize = 12;
/// An expression whose DFAs have grown beyond this is not kept between two calls.
const KEPT_DFA_BYTES_MAX: usize = 768 << 10;

#[derive(Debug)]
pub(super) enum State {
    /// A character of a set, then on.
    One(Set, usize),
    /// On in two ways.
    Fork(usize, usize),
    Place(Place, usize),
    Look {
        ahead: bool,
        negated: bool,
        inner: Box<Automaton>,
        next: usize,
    },
    Accept,
}

/// An automaton.
#[derive(Debug)]
pub struct Automaton {
    states: Vec<State>,
    start: usize,
    /// The most work that one state takes for one character.
    step_work: usize,
    is_unicode: bool,
    /// What it has done without a DFA.
    work: Cell<usize>,
    /// Holds `None` if it cannot have one.
    dfa: OnceCell<Option<Box<RefCell<Dfa>>>>,
    dfa_use: Arc<DfaUse>,
}

/// What all automata of one expression have of DFAs.
#[derive(Debug, Default)]
struct DfaUse {
    /// How many have asked for one.
    count: AtomicUsize,
    /// How much their states have grown, with those that a full DFA has forgotten.
    grown_bytes: AtomicUsize,
}

/// Makes automata of the parts of one expression.
pub struct Compiler<'a> {
    groups: Vec<Option<&'a Node>>,
    state_count: usize,
    visit_count: usize,
    /// Whether what a back reference stands for is being added.
    is_repeating_group: bool,
    dfa_use: Arc<DfaUse>,
    is_unicode: bool,
}

impl<'a> Compiler<'a> {
    /// For an expression.
    pub fn new(parsed: &'a Parsed) -> Self {
        let mut groups = vec![None; parsed.group_count + 1];
        collect(&parsed.node, &mut groups);
        Compiler {
            groups,
            state_count: 0,
            visit_count: 0,
            is_repeating_group: false,
            dfa_use: Arc::default(),
            is_unicode: parsed.is_unicode,
        }
    }

    /// The automaton of a part. Errors: 2201B when it grows too large.
    pub fn automaton(&mut self, node: &Node) -> Result<Automaton> {
        self.sequence(std::slice::from_ref(node))
    }

    /// The automaton of parts one after the other.
    pub fn sequence(&mut self, nodes: &[Node]) -> Result<Automaton> {
        let mut states = vec![State::Accept];
        let mut next = 0;
        for node in nodes.iter().rev() {
            next = self.add(&mut states, node, next, 0)?;
        }
        let work = |state: &State| if let State::One(set, _) = state { set.range_count() } else { 0 };
        let step_work = 4 + states.iter().map(work).max().unwrap_or(0);
        Ok(Automaton {
            states,
            start: next,
            step_work,
            is_unicode: self.is_unicode,
            work: Cell::new(0),
            dfa: OnceCell::new(),
            dfa_use: self.dfa_use.clone(),
        })
    }

    pub fn has_made_many_states(&self) -> bool {
        self.state_count > STATE_COUNT_MAX / 10
    }

    fn push(&mut self, states: &mut Vec<State>, state: State) -> Result<usize> {
        self.state_count += 1;
        if self.state_count > STATE_COUNT_MAX {
            return Err(invalid("regular expression is too complex"));
        }
        states.push(state);
        Ok(states.len() - 1)
    }

    /// Adds what matches `node` and goes on to `next`; answers where it begins.
    fn add(&mut self, states: &mut Vec<State>, node: &Node, next: usize, depth: usize) -> Result<usize> {
        // Back references may stand for groups with back references in them.
        // Repetitions of an empty group add no states, but take time.
        self.visit_count += 1;
        if depth > 1000 || self.visit_count > 200 * STATE_COUNT_MAX {
            return Err(invalid("regular expression is too complex"));
        }
        let depth = depth + 1;
        match node {
            Node::Empty => Ok(next),
            Node::One(set) => self.push(states, State::One(set.clone(), next)),
            // What a group's text has around it need not be around its repetition (`removeconstraints`).
            Node::Place(_) | Node::Look { .. } if self.is_repeating_group => Ok(next),
            Node::Place(place) => self.push(states, State::Place(*place, next)),
            Node::Look { ahead, negated, node } => {
                let inner = Box::new(self.automaton(node)?);
                self.push(states, State::Look { ahead: *ahead, negated: *negated, inner, next })
            }
            Node::Back(number) => match self.groups.get(*number).copied().flatten() {
                Some(group) => {
                    let before = std::mem::replace(&mut self.is_repeating_group, true);
                    let begin = self.add(states, group, next, depth);
                    self.is_repeating_group = before;
                    begin
                }
                None => Err(invalid("invalid backreference number")),
            },
            Node::Group(_, node) => self.add(states, node, next, depth),
            Node::Sequence(nodes) => {
                nodes.iter().rev().try_fold(next, |next, node| self.add(states, node, next, depth))
            }
            Node::Alternatives(nodes) => {
                let mut begin = None;
                for node in nodes.iter().rev() {
                    let branch = self.add(states, node, next, depth)?;
                    begin = Some(match begin {
                        None => branch,
                        Some(other) => self.push(states, State::Fork(branch, other))?,
                    });
                }
                Ok(begin.unwrap_or(next))
            }
            Node::Repeat { node, least, most, .. } => {
                let mut begin = next;
                match most {
                    None => {
                        // A loop, entered at its fork.
                        let fork = self.push(states, State::Fork(next, next))?;
                        let body = self.add(states, node, fork, depth)?;
                        states[fork] = State::Fork(body, next);
                        begin = fork;
                    }
                    Some(most) => {
                        for _ in *least..*most {
                            let body = self.add(states, node, begin, depth)?;
                            begin = self.push(states, State::Fork(body, next))?;
                        }
                    }
                }
                for _ in 0..*least {
                    begin = self.add(states, node, begin, depth)?;
                }
                Ok(begin)
            }
        }
    }
}

fn collect<'a>(node: &'a Node, groups: &mut [Option<&'a Node>]) {
    match node {
        Node::Group(number, inner) => {
            if let Some(number) = number {
                groups[*number] = Some(inner);
            }
            collect(inner, groups);
        }
        Node::Alternatives(nodes) | Node::Sequence(nodes) => {
            nodes.iter().for_each(|node| collect(node, groups));
        }
        Node::Repeat { node, .. } => collect(node, groups),
        _ => {}
    }
}

fn holds(place: Place, text: &str, at: usize, is_unicode: bool) -> bool {
    let is_word = |c: Option<char>| {
        c.is_some_and(|c| c.is_ascii_alphanumeric() || c == '_' || is_unicode && c.is_alphabetic())
    };
    let before = text[..at].chars().next_back();
    let after = text[at..].chars().next();
    match place {
        Place::Begin(lines) => at == 0 || lines && before == Some('\n'),
        Place::End(lines) => at == text.len() || lines && after == Some('\n'),
        Place::WordBegin => !is_word(before) && is_word(after),
        Place::WordEnd => is_word(before) && !is_word(after),
        Place::WordEdge => is_word(before) != is_word(after),
        Place::NoWordEdge => is_word(before) == is_word(after),
    }
}

/// The states an automaton is in at one place.
struct Active {
    list: Vec<usize>,
    /// For each state the step it was entered in.
    seen: Vec<usize>,
    accepts: bool,
}

impl Active {
    fn new(count: usize) -> Self {
        Active { list: Vec::new(), seen: vec![usize::MAX; count], accepts: false }
    }
}

impl Automaton {
    fn enter(
        &self,
        active: &mut Active,
        stack: &mut Vec<usize>,
        state: usize,
        text: &Subject<'_>,
        at: usize,
    ) {
        stack.push(state);
        while let Some(state) = stack.pop() {
            if std::mem::replace(&mut active.seen[state], at) == at {
                continue;
            }
            match &self.states[state] {
                State::Accept => active.accepts = true,
                State::One(..) => active.list.push(state),
                State::Fork(a, b) => stack.extend([*b, *a]),
                State::Place(place, next) => {
                    if holds(*place, text.text, at, self.is_unicode) {
                        stack.push(*next);
                    }
                }
                State::Look { ahead, negated, inner, next } => {
                    let found =
                        if *ahead { inner.end(text, at, true).is_some() } else { inner.ends_at(text, at) };
                    if found != *negated {
                        stack.push(*next);
                    }
                }
            }
        }
    }

    /// Runs from `begin`, entering anew at each place if `anywhere`; `visit` hears of each place where it accepts, and says
    /// whether to go on.
    fn run(
        &self,
        text: &Subject<'_>,
        begin: usize,
        limit: usize,
        anywhere: bool,
        mut visit: impl FnMut(usize) -> bool,
    ) {
        // One long text is worth a DFA at once.
        if anywhere {
            self.work.set(self.work.get().saturating_add(limit - begin));
        }
        let Some(dfa) = self.dfa() else { return self.simulate(text, begin, limit, anywhere, &mut visit) };
        let anchored = if anywhere { Anchored::No } else { Anchored::Yes };
        let bytes_before = dfa.borrow().memory_bytes();
        let outcome = dfa.borrow_mut().run(text, (begin, limit), anchored, &mut visit);
        if let grown_bytes @ 1.. = dfa.borrow().memory_bytes().saturating_sub(bytes_before) {
            self.dfa_use.grown_bytes.fetch_add(grown_bytes, Ordering::Relaxed);
        }
        if let Err(GaveUp(reached)) = outcome {
            self.simulate(text, begin, limit, anywhere, &mut |at| at < reached || visit(at));
        }
    }

    /// Whether the automata of its expression have larger DFAs than are worth their memory between two calls.
    pub fn has_large_dfas(&self) -> bool {
        self.dfa_use.grown_bytes.load(Ordering::Relaxed) > KEPT_DFA_BYTES_MAX
    }

    fn dfa(&self) -> Option<&RefCell<Dfa>> {
        if self.work.get() < WORK_BEFORE_DFA {
            return None;
        }
        let make = || {
            let is_allowed = self.dfa_use.count.fetch_add(1, Ordering::Relaxed) < DFA_COUNT_MAX;
            let dfa = is_allowed.then(|| Dfa::new(&self.states, self.start, self.is_unicode))??;
            Some(Box::new(RefCell::new(dfa)))
        };
        self.dfa.get_or_init(make).as_deref()
    }

    fn spend(&self, text: &Subject<'_>, units: usize) -> bool {
        self.work.set(self.work.get().saturating_add(units));
        text.spend(units)
    }

    /// [`Automaton::run`] without a DFA: it follows all states at once.
    fn simulate(
        &self,
        text: &Subject<'_>,
        begin: usize,
        limit: usize,
        anywhere: bool,
        visit: &mut dyn FnMut(usize) -> bool,
    ) {
        if !self.spend(text, self.states.len() + RUN_WORK) {
            return;
        }
        let (mut now, mut then) = (Active::new(self.states.len()), Active::new(self.states.len()));
        let mut stack = Vec::new();
        self.enter(&mut now, &mut stack, self.start, text, begin);
        let (mut at, mut rest) = (begin, text.text[begin..limit].chars());
        loop {
            if at > begin && anywhere {
                self.enter(&mut now, &mut stack, self.start, text, at);
            }
            if now.accepts && !visit(at) || now.list.is_empty() && !anywhere {
                return;
            }
            let Some(c) = rest.next() else { return };
            if !self.spend(text, self.step_work * (now.list.len() + 1)) {
                return;
            }
            at += c.len_utf8();
            then.list.clear();
            then.accepts = false;
            for &state in &now.list {
                if let State::One(set, next) = &self.states[state]
                    && set.contains(c)
                {
                    self.enter(&mut then, &mut stack, *next, text, at);
                }
            }
            std::mem::swap(&mut now, &mut then);
        }
    }

    /// All places up to `limit` where a match that begins at `begin` may end, ascending.
    pub fn ends(&self, text: &Subject<'_>, begin: usize, limit: usize) -> Vec<usize> {
        let mut ends = Vec::new();
        self.run(text, begin, limit, false, |at| {
            ends.push(at);
            true
        });
        ends
    }

    /// Whether a span matches.
    pub fn matches(&self, text: &Subject<'_>, (begin, end): (usize, usize)) -> bool {
        let mut last = None;
        self.run(text, begin, end, false, |at| {
            last = Some(at);
            true
        });
        last == Some(end)
    }

    /// Where the longest match that begins at `begin` ends, or the shortest.
    pub fn end(&self, text: &Subject<'_>, begin: usize, prefers_shorter: bool) -> Option<usize> {
        let mut end = None;
        self.run(text, begin, text.text.len(), false, |at| {
            end = Some(at);
            !prefers_shorter
        });
        end
    }

    /// Whether there is a match at or after a place.
    pub fn matches_somewhere(&self, text: &Subject<'_>, from: usize) -> bool {
        let mut found = false;
        self.run(text, from, text.text.len(), true, |_| {
            found = true;
            false
        });
        found
    }

    fn ends_at(&self, text: &Subject<'_>, end: usize) -> bool {
        let begins = (0..=end).rev().filter(|begin| text.text.is_char_boundary(*begin));
        begins.take_while(|_| text.spend(1)).any(|begin| self.matches(text, (begin, end)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Options, parse};
    use super::*;
    use orrery_base::Governor;
    use orrery_base::rng::Rng;

    const ATOMS: [&str; 22] = [
        "a",
        "b",
        "é",
        "Ж",
        ".",
        "[^a]",
        "[a-é]",
        "[^Ж-я]",
        "\\w",
        "\\W",
        "\\s",
        "[[:upper:]]",
        "\n",
        " ",
        "^",
        "$",
        "\\m",
        "\\M",
        "\\y",
        "\\Y",
        "()",
        "(?=a)",
    ];

    fn pick<'a>(rng: &mut Rng, among: &[&'a str]) -> &'a str {
        among[rng.below(among.len() as u64) as usize]
    }

    fn pattern(rng: &mut Rng, depth: u32) -> String {
        match rng.below(if depth == 0 { 1 } else { 4 }) {
            0 => pick(rng, &ATOMS).to_owned(),
            1 => format!("{}{}", pattern(rng, depth - 1), pattern(rng, depth - 1)),
            2 => format!("({}|{})", pattern(rng, depth - 1), pattern(rng, depth - 1)),
            _ => {
                format!("({}){}", pattern(rng, depth - 1), pick(rng, &["*", "+", "?", "{2}", "*?", "{1,3}"]))
            }
        }
    }

    #[test]
    fn an_expression_is_kept_until_its_dfas_are_large() {
        let (mut rng, governor) = (Rng::new(1), Governor::default());
        let mut is_large_after = |pattern: &str| {
            let regex = crate::regex::Regex::new(pattern, crate::regex::Options::default()).unwrap();
            for _ in 0..150 {
                let text = String::from_iter((0..400).map(|_| *rng.pick(&['a', 'b'])));
                regex.find(&text, 0, &governor).unwrap();
            }
            assert!(regex.whole.dfa_use.count.load(Ordering::Relaxed) >= 1);
            regex.is_large()
        };
        assert!(!is_large_after("^([ab]*)a([ab]*)b([ab]*)a(.*)$"));
        assert!(is_large_after("a[ab]{16}c"), "its DFA has a state for each of 65,536 ends of a text");
    }

    #[test]
    fn the_dfa_finds_the_ends_that_the_automaton_does() {
        let (mut rng, governor, mut dfa_count) = (Rng::new(1), Governor::default(), 0);
        for _ in 0..1500 {
            let pattern = pattern(&mut rng, 3);
            let [fold_case, stops_at_newline, anchors_at_newline, is_unicode] =
                [(); 4].map(|()| rng.below(2) == 0);
            let options =
                Options { fold_case, stops_at_newline, anchors_at_newline, is_unicode, ..Options::default() };
            let parsed = parse::parse(&pattern, options).unwrap();
            let automaton = Compiler::new(&parsed).automaton(&parsed.node).unwrap();
            automaton.work.set(WORK_BEFORE_DFA);
            dfa_count += usize::from(automaton.dfa().is_some());
            for _ in 0..12 {
                let letters = ["a", "b", "A", "é", "É", "Ж", "ж", " ", "\n", "\u{2003}", "𝄞"];
                let [before, span, after] = [2, 7, 2]
                    .map(|most| String::from_iter((0..rng.below(most)).map(|_| pick(&mut rng, &letters))));
                let text = format!("{before}{span}{after}");
                let subject = Subject::new(&text, false, &governor);
                let (begin, limit, anywhere) = (before.len(), before.len() + span.len(), rng.below(2) == 0);
                let (mut found, mut expected) = (Vec::new(), Vec::new());
                automaton.run(&subject, begin, limit, anywhere, |at| {
                    found.push(at);
                    true
                });
                automaton.simulate(&subject, begin, limit, anywhere, &mut |at| {
                    expected.push(at);
                    true
                });
                assert_eq!(found, expected, "{pattern:?} with {options:?} on {span:?} of {text:?}");
            }
        }
        assert!(dfa_count > 1000, "{dfa_count}");
    }
}
