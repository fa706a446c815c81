//! What a node tells the group about itself beside its address.
//!
//! It is stored after the address, as in `db3:7440 zone=west non-voting`, so it is replicated and updated with
//! the address, also by a leader of an earlier release.

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// The failure domain. It has no blank.
    pub zone: Option<String>,
    /// The node stays a learner.
    pub is_non_voting: bool,
    /// The node should lead whenever it can.
    pub is_preferred: bool,
}

impl Placement {
    /// Returns the stored form of an address with this placement.
    pub fn after(&self, address: &str) -> String {
        let zone = self.zone.as_ref().map(|it| format!("zone={it}"));
        let flags = [self.is_non_voting.then_some("non-voting"), self.is_preferred.then_some("preferred")];
        Vec::from_iter([Some(address), zone.as_deref()].into_iter().chain(flags).flatten()).join(" ")
    }

    /// The inverse of [`Placement::after`].
    pub(super) fn split(stored: &str) -> (&str, Placement) {
        let (address, rest) = stored.split_once(' ').unwrap_or((stored, ""));
        let has = |word| rest.split(' ').any(|it| it == word);
        let zone = rest.split(' ').find_map(|it| Some(it.strip_prefix("zone=")?.to_owned()));
        (address, Placement { zone, is_non_voting: has("non-voting"), is_preferred: has("preferred") })
    }
}
