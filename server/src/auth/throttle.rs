//! Slows down the guessing of passwords.
//!
//! After a few failures, verdicts for an address and a user are given one at a time, ever further apart. A right password waits in the
//! same line, or a guesser would take any delay for a no. Nothing is counted by user alone, which would let anybody lock a user out.

use super::SECOND;
use crate::platform::Peer;
use crate::server::Server;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, Subject};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The constraint that the refusal names.
pub(crate) const FAILED_LOGINS: &str = "failed_login_delay_ms";
/// An attempt that would wait longer gets no verdict.
pub(crate) const WAIT_MAX: Micros = 10 * SECOND;
const DELAY_MAX: Micros = 8 * SECOND;
const FORGET_AFTER: Micros = 600 * SECOND;
const ENTRY_COUNT_MAX: usize = 10_000;
const FREE_FOR_USER: u32 = 5;
const FREE_FOR_ADDRESS: u32 = 100;
const FREE_FOR_TOKENS: u32 = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    /// By the hash of the name.
    User(u64),
    AnyUser,
    Token,
}

/// The hash of where the attempts come from, and what they are for.
type Key = (u64, Target);

#[derive(Default)]
struct Failures {
    count: u32,
    next_verdict: Micros,
}

#[derive(Default)]
pub(crate) struct Throttle(BTreeMap<Key, Failures>);

impl Server {
    /// Returns the outcome of a password's check when its turn has come. Errors: its own; 53400, whatever it is, if the line is too long.
    pub(crate) async fn in_turn<T>(&self, peer: &Peer, user: &str, outcome: Result<T>) -> Result<T> {
        let delay = Micros::from(self.loaded().config.failed_login_delay_ms) * 1000;
        if delay == 0 || outcome.as_ref().is_err_and(|it| it.code() != SqlState::INVALID_PASSWORD) {
            return outcome;
        }
        let key = (source(peer), Target::User(hash64(0, user.as_bytes())));
        let wait = lock(&self.throttle).turn(key, outcome.is_ok(), delay, self.platform.now());
        let wait = wait.ok_or_else(|| {
            Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "too many failed logins from this address")
                .about(Subject::Constraint, FAILED_LOGINS)
        })?;
        if wait > 0 {
            self.platform.sleep(Duration::from_micros(wait)).await;
        }
        outcome.inspect(|_| _ = lock(&self.throttle).0.remove(&key))
    }

    /// A token cannot be guessed, so a valid one never waits. The pause only keeps a client that retries from spinning.
    pub(crate) async fn pause_after_bad_token(&self, peer: &Peer) {
        let count = lock(&self.throttle).fail((source(peer), Target::Token), self.platform.now()).count;
        if count > FREE_FOR_TOKENS {
            self.platform
                .sleep(Duration::from_millis(self.loaded().config.failed_login_delay_ms.into()))
                .await;
        }
    }
}

impl Throttle {
    /// How long a verdict must wait; `None` if it is withheld.
    fn turn(&mut self, key: Key, is_right: bool, delay: Micros, now: Micros) -> Option<Micros> {
        let (of_address, next) = ((key.0, Target::AnyUser), |it: &Failures| it.next_verdict);
        // A time beyond any line means that the clock was put back.
        let times = [key, of_address]
            .map(|it| self.0.get(&it).map(next).filter(|it| *it <= now + WAIT_MAX + DELAY_MAX));
        let [own_turn, address_turn] = times.map(|it| it.unwrap_or(now).max(now));
        let turn = own_turn.max(address_turn);
        if turn > now + WAIT_MAX {
            return None;
        }
        if !is_right {
            let own = self.fail(key, now);
            let doubled = own.count.checked_sub(FREE_FOR_USER).map_or(0, |it| delay << it.min(16));
            own.next_verdict = turn + doubled.min(DELAY_MAX);
            let all = self.fail(of_address, now);
            all.next_verdict =
                address_turn + if all.count < FREE_FOR_ADDRESS { 0 } else { delay.min(DELAY_MAX) };
        }
        Some(turn - now)
    }

    fn fail(&mut self, key: Key, now: Micros) -> &mut Failures {
        let recent_count = |it: &Failures| if it.next_verdict + FORGET_AFTER > now { it.count } else { 0 };
        if self.0.len() >= ENTRY_COUNT_MAX
            && !self.0.contains_key(&key)
            && let Some((&least, _)) = self.0.iter().min_by_key(|it| (recent_count(it.1), it.1.next_verdict))
        {
            self.0.remove(&least);
        }
        let failures = self.0.entry(key).or_default();
        *failures = Failures { count: recent_count(failures).saturating_add(1), next_verdict: now };
        failures
    }
}

fn source(peer: &Peer) -> u64 {
    match peer {
        Peer::Remote(from, _) => match from.ip().to_canonical() {
            IpAddr::V4(address) => hash64(4, &address.octets()),
            // One host has a whole /64.
            IpAddr::V6(address) => hash64(6, &address.octets()[..8]),
        },
        Peer::Local(Some(name)) => hash64(0, name.as_bytes()),
        Peer::Local(None) | Peer::Owner => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: Key = (1, Target::User(1));

    #[test]
    fn parallel_guesses_wait_in_one_line() {
        let mut throttle = Throttle::default();
        let waits = Vec::from_iter(std::iter::from_fn(|| throttle.turn(ANN, false, SECOND, 0)));
        assert_eq!(waits, [0, 0, 0, 0, 0, 1, 3, 7].map(|it| it * SECOND));
        assert_eq!(throttle.turn(ANN, true, SECOND, 0), None);
        assert_eq!(throttle.turn((2, ANN.1), true, SECOND, 0), Some(0), "another address");
        assert_eq!(throttle.turn((1, Target::User(2)), true, SECOND, 0), Some(0), "another user");
        assert_eq!([false, true].map(|it| throttle.turn(ANN, it, SECOND, 2 * FORGET_AFTER)), [Some(0); 2]);
    }

    #[test]
    fn one_guess_for_each_user_is_slowed_too() {
        let mut throttle = Throttle::default();
        let verdicts = (0..1000).filter_map(|user| throttle.turn((1, Target::User(user)), false, SECOND, 0));
        assert_eq!(verdicts.count(), 110);
    }

    #[test]
    fn a_full_table_keeps_the_worst() {
        let mut throttle = Throttle::default();
        (0..6).for_each(|_| _ = throttle.turn(ANN, false, SECOND, 0));
        (0..ENTRY_COUNT_MAX as u64 + 9).for_each(|it| _ = throttle.fail((it, Target::Token), 0));
        assert_eq!(
            (throttle.0.len(), throttle.turn(ANN, true, SECOND, 0)),
            (ENTRY_COUNT_MAX, Some(3 * SECOND))
        );
    }
}
