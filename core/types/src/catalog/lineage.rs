//! Tells whether two versions of the catalog differ only in what most plans do not depend on.

use super::{Catalog, CatalogFormat};

/// Each change adds a random number to the sum of its kind. A change of temporary objects adds none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    pub definitions: u64,
    /// The chunks that writers have added to hypertables.
    pub chunks: u64,
}

impl Lineage {
    #[must_use]
    pub fn plus(self, other: Lineage) -> Lineage {
        Lineage {
            definitions: self.definitions.wrapping_add(other.definitions),
            chunks: self.chunks.wrapping_add(other.chunks),
        }
    }
}

impl Catalog {
    /// Whether a statement that was bound under `other` would be bound alike under this catalog.
    pub fn binds_like(&self, other: &Catalog, sees_chunks: impl FnOnce() -> bool) -> bool {
        let is_comparable = |catalog: &Catalog| {
            catalog.is_committed()
                && catalog.format >= CatalogFormat::V10
                && catalog.access.served.as_ref().is_none_or(|served| served.is_current())
        };
        self.version != other.version
            && self.lineage.definitions == other.lineage.definitions
            && is_comparable(self)
            && is_comparable(other)
            && self.viewer == other.viewer
            && self.path == other.path
            && self.access.served.is_some() == other.access.served.is_some()
            && (self.lineage.chunks == other.lineage.chunks || !sees_chunks())
            && self.temporary == other.temporary
            && self.has_temporary_objects_of(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn plans_outlast_only_what_they_do_not_see() {
        let committed = |version, definitions, chunks| {
            let catalog = Arc::new(Catalog {
                version,
                format: CatalogFormat::V10,
                lineage: Lineage { definitions, chunks },
                ..Catalog::default()
            });
            catalog.mark_committed();
            catalog
        };
        let first = committed(1, 7, 0);
        assert!(committed(2, 7, 0).binds_like(&first, || true));
        assert!(committed(2, 7, 3).binds_like(&first, || false));
        assert!(!committed(2, 7, 3).binds_like(&first, || true));
        assert!(!committed(2, 8, 0).binds_like(&first, || false));
        assert!(
            !Catalog::clone(&committed(2, 7, 0)).binds_like(&first, || false),
            "a copy may have been changed"
        );
    }
}
