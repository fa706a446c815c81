//! The network between simulated machines, and a queue of what is due when.
//!
//! A message is lost, or arrives once or twice. Most keep their order on a link, as within one connection; some overtake others, and a few come seconds
//! late. A link may be cut in one direction. Nothing is damaged or forged on the way: TLS sees to that.

use orrery_base::rng::Rng;
use orrery_base::time::Micros;
use std::collections::{BTreeMap, BTreeSet};

/// What is due when; what is due at one time, in the order in which it was added.
pub struct Agenda<T> {
    due: BTreeMap<(Micros, u64), T>,
    count: u64,
}

impl<T> Default for Agenda<T> {
    fn default() -> Self {
        Agenda { due: BTreeMap::new(), count: 0 }
    }
}

impl<T> Agenda<T> {
    pub fn add(&mut self, at: Micros, what: T) {
        self.count += 1;
        self.due.insert((at, self.count), what);
    }

    pub fn next_time(&self) -> Option<Micros> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    pub fn pop(&mut self) -> Option<(Micros, T)> {
        self.due.pop_first().map(|((at, _), what)| (at, what))
    }

    pub fn iter(&self) -> impl Iterator<Item = (Micros, &T)> {
        self.due.iter().map(|((at, _), what)| (*at, what))
    }
}

/// How a network treats messages.
#[derive(Clone, Debug)]
pub struct Weather {
    pub delay_micros: std::ops::Range<Micros>,
    pub lost_per_mille: u64,
    pub doubled_per_mille: u64,
    pub reordered_per_mille: u64,
    /// Those that take up to [`LATE_MICROS_MAX`].
    pub late_per_mille: u64,
}

/// Longer than several elections.
const LATE_MICROS_MAX: Micros = 2_000_000;

impl Weather {
    /// A local network.
    pub const FAIR: Weather = Weather {
        delay_micros: 100..300,
        lost_per_mille: 0,
        doubled_per_mille: 0,
        reordered_per_mille: 0,
        late_per_mille: 0,
    };

    pub fn draw(rng: &mut Rng) -> Weather {
        Weather {
            delay_micros: 50..*rng.pick(&[300, 5_000, 40_000]),
            lost_per_mille: *rng.pick(&[0, 10, 100]),
            doubled_per_mille: *rng.pick(&[0, 10, 100]),
            reordered_per_mille: *rng.pick(&[0, 10, 100]),
            late_per_mille: *rng.pick(&[0, 5, 50]),
        }
    }
}

/// Machines are numbered from 0.
pub struct Network {
    pub weather: Weather,
    /// From, to.
    pub cuts: BTreeSet<(usize, usize)>,
    /// The bandwidth of each link for bulk messages. Others have a connection of their own, and do not wait.
    pub bytes_per_second: Option<u64>,
    /// Until when each link is busy with them.
    busy_until: BTreeMap<(usize, usize), Micros>,
    /// When the last message arrives on each link.
    arrivals: BTreeMap<(usize, usize), Micros>,
    rng: Rng,
}

impl Network {
    pub fn new(seed: u64, weather: Weather) -> Network {
        Network {
            weather,
            cuts: BTreeSet::new(),
            arrivals: BTreeMap::new(),
            bytes_per_second: None,
            busy_until: BTreeMap::new(),
            rng: Rng::fork(seed, "network"),
        }
    }

    /// When each copy of a message arrives.
    pub fn send(&mut self, now: Micros, from: usize, to: usize) -> Vec<Micros> {
        let (weather, rng) = (&self.weather, &mut self.rng);
        if self.cuts.contains(&(from, to)) || rng.chance(weather.lost_per_mille, 1000) {
            return Vec::new();
        }
        let count = 1 + usize::from(rng.chance(weather.doubled_per_mille, 1000));
        let last = self.arrivals.entry((from, to)).or_default();
        let arrival = |_| {
            let at = now + rng.range(weather.delay_micros.clone());
            if rng.chance(weather.late_per_mille, 1000) {
                now + rng.below(LATE_MICROS_MAX)
            } else if rng.chance(weather.reordered_per_mille, 1000) {
                at
            } else {
                *last = at.max(*last);
                *last
            }
        };
        (0..count).map(arrival).collect()
    }

    /// How much later a bulk message arrives for lack of bandwidth.
    pub fn queue(&mut self, now: Micros, link: (usize, usize), bytes: usize) -> Micros {
        let Some(rate) = self.bytes_per_second else { return 0 };
        let busy_until = self.busy_until.entry(link).or_default();
        *busy_until = now.max(*busy_until) + bytes as u64 * 1_000_000 / rate;
        *busy_until - now
    }

    /// Cuts a machine off from all others, both ways.
    pub fn isolate(&mut self, machine: usize, count: usize) {
        self.cuts
            .extend((0..count).filter(|it| *it != machine).flat_map(|it| [(machine, it), (it, machine)]));
    }

    /// Other cuts take the place of those so far: around `victim`, towards it only, from it only, between two sides, or anywhere.
    pub fn cut_anew(&mut self, victim: usize, count: usize) {
        let (kind, sides, rng) = (self.rng.below(6), self.rng.next_u64(), &mut self.rng);
        let links =
            (0..count).flat_map(|from| (0..count).map(move |to| (from, to))).filter(|it| it.0 != it.1);
        let is_cut = |&(from, to): &(usize, usize)| match kind {
            0 | 1 => from == victim || to == victim,
            2 => to == victim,
            3 => from == victim,
            4 => (sides >> from ^ sides >> to) & 1 == 1,
            _ => rng.chance(1, 3),
        };
        self.cuts = links.filter(is_cut).collect();
    }
}
