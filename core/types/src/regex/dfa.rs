//! The lazy DFA of an [`Automaton`](super::nfa::Automaton), from `regex-automata`. It only says where matches end, which does not depend
//! on anybody's preferences, so its answers are those of the automaton. It has no lookaround.

use super::alphabet::Alphabet;
use super::nfa::State;
use super::parse::Place;
use super::subject::Subject;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{Builder, NFA, Transition};
use regex_automata::util::look::Look;
use regex_automata::util::start;
use regex_automata::{Anchored, MatchKind};

/// A larger automaton gets no DFA, because each new state of that would take long to make.
const STATE_COUNT_MAX: usize = 2000;
/// When its states take more, the DFA forgets them all.
const CACHE_BYTES: usize = 256 << 10;
/// The governor hears of the work after so many bytes.
const CHUNK_BYTES: usize = 1024;

#[derive(Debug)]
pub(super) struct Dfa {
    dfa: DFA,
    cache: Cache,
    alphabet: Alphabet,
    state_count: usize,
}

/// The DFA has reported all ends before this place, and cannot read on.
pub(super) struct GaveUp(pub usize);

impl Dfa {
    /// `None` if the automaton has lookaround, or is too large.
    pub(super) fn new(states: &[State], start: usize, is_unicode: bool) -> Option<Dfa> {
        if states.len() > STATE_COUNT_MAX {
            return None;
        }
        let alphabet = Alphabet::of(states, is_unicode);
        let config = DFA::config().match_kind(MatchKind::All).cache_capacity(CACHE_BYTES);
        let dfa =
            DFA::builder().configure(config).build_from_nfa(translated(states, start, &alphabet)?).ok()?;
        Some(Dfa { cache: dfa.create_cache(), dfa, alphabet, state_count: states.len() })
    }

    /// What its states take now.
    pub(super) fn memory_bytes(&self) -> usize {
        self.cache.memory_usage()
    }

    /// Tells `visit` of each place up to `limit` where a match ends, until it returns false.
    pub(super) fn run(
        &mut self,
        subject: &Subject<'_>,
        (begin, limit): (usize, usize),
        anchored: Anchored,
        visit: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), GaveUp> {
        // After a limit was hit, a search unwinds through many more runs.
        if !subject.spend(1) {
            return Ok(());
        }
        let Dfa { dfa, cache, alphabet, state_count } = self;
        let before = subject.text[..begin].chars().next_back();
        let look_behind = before.map(|before| alphabet.symbol(before).ok_or(GaveUp(begin))).transpose()?;
        let config = start::Config::new().anchored(anchored).look_behind(look_behind);
        let mut state = dfa.start_state(cache, &config).map_err(|_| GaveUp(begin))?;
        let bytes = subject.text.as_bytes();
        // A DFA knows that a match has ended only when it has read the character after it.
        let stop = bytes.len().min(limit + 1);
        let mut at = begin;
        while at < stop {
            let chunk_begin = at;
            let chunk = &bytes[..stop.min(at + CHUNK_BYTES)];
            let clear_count = cache.clear_count();
            while let Some(&byte) = chunk.get(at) {
                let (symbol, width) = match byte.is_ascii() {
                    true => (byte, 1),
                    false => alphabet.first_symbol(&subject.text[at..]).ok_or(GaveUp(at))?,
                };
                state = dfa.next_state(cache, state, symbol).map_err(|_| GaveUp(at))?;
                if state.is_tagged() && (state.is_dead() || state.is_match() && !visit(at)) {
                    subject.spend(1 + at - chunk_begin);
                    return Ok(());
                }
                at += width;
            }
            // While its states do not fit, the DFA makes one for almost each character.
            let work_per_byte = if cache.clear_count() == clear_count { 1 } else { *state_count };
            if !subject.spend(work_per_byte * (at - chunk_begin)) {
                return Ok(());
            }
        }
        if limit == bytes.len() && dfa.next_eoi_state(cache, state).map_err(|_| GaveUp(limit))?.is_match() {
            visit(limit);
        }
        Ok(())
    }
}

/// The same automaton over the symbols of `alphabet`.
fn translated(states: &[State], start: usize, alphabet: &Alphabet) -> Option<NFA> {
    let mut builder = Builder::new();
    builder.start_pattern().ok()?;
    // Loops refer to states that come later, so each state first gets an entry that is connected afterwards.
    let entries = states.iter().map(|_| builder.add_union(Vec::new()).ok()).collect::<Option<Vec<_>>>()?;
    for (state, entry) in states.iter().zip(&entries) {
        let own = match state {
            State::One(set, next) => {
                let transition = |(start, end)| Transition { start, end, next: entries[*next] };
                builder.add_sparse(alphabet.ranges_of(set).into_iter().map(transition).collect())
            }
            State::Fork(first, second) => builder.add_union(vec![entries[*first], entries[*second]]),
            State::Place(place, next) => builder.add_look(entries[*next], look(*place)),
            State::Look { .. } => return None,
            State::Accept => builder.add_match(),
        };
        builder.patch(*entry, own.ok()?).ok()?;
    }
    builder.finish_pattern(entries[start]).ok()?;
    let anywhere = builder.add_union(vec![entries[start]]).ok()?;
    let skip = builder.add_range(Transition { start: 0, end: u8::MAX, next: anywhere }).ok()?;
    builder.patch(anywhere, skip).ok()?;
    builder.build(entries[start], anywhere).ok()
}

fn look(place: Place) -> Look {
    match place {
        Place::Begin(false) => Look::Start,
        Place::Begin(true) => Look::StartLF,
        Place::End(false) => Look::End,
        Place::End(true) => Look::EndLF,
        Place::WordBegin => Look::WordStartAscii,
        Place::WordEnd => Look::WordEndAscii,
        Place::WordEdge => Look::WordAscii,
        Place::NoWordEdge => Look::WordAsciiNegate,
    }
}
