//! Limits on statements per second, by the generic cell rate algorithm: a token bucket that is kept as the time when it is full again.

use orrery_base::time::Micros;
use orrery_types::catalog::access::RoleId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A statement whose turn comes within this time waits for it.
pub(super) const WAIT_MAX: Micros = 50_000;
/// A full bucket holds the statements of one second.
const SECOND_NANOS: u64 = 1_000_000_000;

/// Who shares a bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Database(Arc<str>),
    /// With its limit, which may differ between databases.
    Role(RoleId, u64),
    /// By its hash.
    ApiKey(Arc<str>),
}

impl Scope {
    pub(super) fn noun(&self) -> &'static str {
        match self {
            Scope::Database(_) => "database",
            Scope::Role(..) => "role",
            Scope::ApiKey(_) => "API key",
        }
    }
}

#[derive(Default)]
pub(crate) struct Rates {
    /// In nanoseconds. A bucket that is absent is full.
    full_at: BTreeMap<Scope, u64>,
    swept_at: u64,
}

impl Rates {
    /// Takes a statement from all buckets and returns how long it must wait; or takes nothing, and returns the limit that refuses it.
    pub(super) fn take_turn<'a>(
        &mut self,
        limits: &'a [(Scope, u64)],
        now: Micros,
    ) -> Result<Micros, &'a (Scope, u64)> {
        let now = now.saturating_mul(1000);
        if self.swept_at.abs_diff(now) > SECOND_NANOS {
            // The upper bound is for a clock that was put back.
            self.full_at.retain(|_, it| (now..now + 2 * SECOND_NANOS).contains(it));
            self.swept_at = now;
        }
        let after = |all: &BTreeMap<Scope, u64>, (scope, rate): &(Scope, u64)| {
            all.get(scope).map_or(now, |it| now.max(*it)) + SECOND_NANOS / rate.max(&1)
        };
        let wait_for = |limit| after(&self.full_at, limit).saturating_sub(now + SECOND_NANOS) / 1000;
        let Some((wait, limit)) = limits.iter().map(|it| (wait_for(it), it)).max() else { return Ok(0) };
        if wait > WAIT_MAX {
            return Err(limit);
        }
        for limit in limits {
            self.full_at.insert(limit.0.clone(), after(&self.full_at, limit));
        }
        Ok(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_passes_then_statements_wait_then_they_are_refused() {
        let (mut rates, limits) = (Rates::default(), [(Scope::Database("shop".into()), 40)]);
        // The last time is that of a clock that was put back.
        for now in [9_000_000, 11_000_000, 0] {
            let waits = Vec::from_iter(std::iter::from_fn(|| rates.take_turn(&limits, now).ok()));
            assert_eq!(waits, [vec![0; 40], vec![25_000, 50_000]].concat());
        }
    }

    #[test]
    fn what_a_key_is_refused_is_not_charged_to_its_database() {
        let limits = [(Scope::Database("shop".into()), 10), (Scope::ApiKey("key".into()), 2)];
        let mut rates = Rates::default();
        let mut passed = |limits| (0..100).filter(|_| rates.take_turn(limits, 0).is_ok()).count();
        assert_eq!((passed(&limits[..]), passed(&limits[..1])), (2, 8));
    }
}
