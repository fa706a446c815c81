//! The features that a seed may switch on, and which of them go together.

use orrery_base::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

macro_rules! features {
    ($($name:ident),+ $(,)?) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum Feature { $($name),+ }

        const ALL: &[Feature] = &[$(Feature::$name),+];
    };
}

features! {
    Partitions, Hypertable, ColumnLayout, Tiers, PartialIndex, UniqueIndex, Gin, VectorIndex, GeneratedColumn, ForeignKey, Cascade,
    Triggers, RowSecurity, MaintainedView, Stream, LiveQuery, ResultCache, TwoPhaseCommit, Tuning, Audit, Encryption, Cluster, Shards,
    Ddl, RoleChanges, Erase, Restore, Crashes,
}

/// The pairs that the manual rules out.
const UNSUPPORTED: &[[Feature; 2]] = &[
    [Feature::Partitions, Feature::Hypertable],
    [Feature::Hypertable, Feature::Shards],
    [Feature::ColumnLayout, Feature::Shards],
    [Feature::Tiers, Feature::Shards],
    [Feature::TwoPhaseCommit, Feature::Cluster],
    [Feature::TwoPhaseCommit, Feature::Shards],
];

/// The name under which a report counts each supported pair.
static PAIR_NAMES: LazyLock<BTreeMap<[Feature; 2], String>> = LazyLock::new(|| {
    let pairs = ALL
        .iter()
        .flat_map(|first| ALL.iter().filter(move |second| first < second).map(|second| [*first, *second]));
    pairs
        .filter(|pair| !UNSUPPORTED.contains(pair))
        .map(|[first, second]| ([first, second], format!("together: {first:?} and {second:?}")))
        .collect()
});

/// The counts that a set of seeds must reach, so that every supported pair of features has run together.
pub fn supported_pairs() -> impl Iterator<Item = &'static str> {
    PAIR_NAMES.values().map(String::as_str)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Features(BTreeSet<Feature>);

impl Features {
    pub(super) fn draw(rng: &mut Rng) -> Features {
        // Some faults show only while other features are off, so seeds differ in how many they have.
        let percent = *rng.pick(&[25, 50, 75]);
        let mut candidates = ALL.to_vec();
        rng.shuffle(&mut candidates);
        let mut features = Features::default();
        for feature in candidates {
            // A cluster takes several times as long as one machine.
            let rarity = if matches!(feature, Feature::Cluster | Feature::Shards) { 3 } else { 1 };
            let is_ruled_out = UNSUPPORTED
                .iter()
                .any(|pair| pair.contains(&feature) && pair.iter().any(|other| features.has(*other)));
            if rng.chance(percent, 100 * rarity) && !is_ruled_out {
                features.add(feature);
            }
        }
        if features.has(Feature::Shards) {
            features.add(Feature::Cluster);
        }
        features
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.0.contains(&feature)
    }

    pub(super) fn add(&mut self, feature: Feature) {
        self.0.insert(feature);
    }

    pub(super) fn remove(&mut self, feature: Feature) {
        self.0.remove(&feature);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Feature> {
        self.0.iter().copied()
    }

    /// Those of [`supported_pairs`] that it has.
    pub(super) fn pairs(&self) -> impl Iterator<Item = &'static str> {
        PAIR_NAMES
            .iter()
            .filter(|(pair, _)| pair.iter().all(|feature| self.has(*feature)))
            .map(|(_, name)| name.as_str())
    }
}

impl Feature {
    /// Whether every committed write uses it. The others count as used only once their own operation or check has succeeded.
    pub(super) fn is_used_by_writes(self) -> bool {
        use Feature::*;
        match self {
            Partitions | Hypertable | PartialIndex | UniqueIndex | Gin | VectorIndex | GeneratedColumn
            | ForeignKey | Cascade | Triggers | RowSecurity | Audit | Encryption | Cluster | Shards => true,
            ColumnLayout | Tiers | MaintainedView | Stream | LiveQuery | ResultCache | TwoPhaseCommit
            | Tuning | Ddl | RoleChanges | Erase | Restore | Crashes => false,
        }
    }
}
