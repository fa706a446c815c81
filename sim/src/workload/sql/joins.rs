//! Joins, groups and sorts, which the other statements do not need, and which spill where memory is short. What they must give is
//! reckoned from plain scans in the same snapshot.

use super::Client;
use crate::workload::tables::{self, COLUMNS, Row};
use orrery_base::Result;
use orrery_base::kv::Isolation;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;

impl Client {
    /// Whether this statement is one. READ COMMITTED has a snapshot a statement, so nothing could be compared.
    pub(super) fn draws_join(&mut self) -> bool {
        let per_mille = self.mix.join_per_mille;
        per_mille > 0
            && self.in_block
            && self.isolation != Isolation::ReadCommitted
            && self.rng.chance(per_mille, 1000)
    }

    pub(super) async fn join(&mut self, table: u64) -> Result<()> {
        let other = self.rng.below(self.mix.tree_count);
        let (left, right) = (self.all_rows(table).await?, self.all_rows(other).await?);
        let k_of = |row: &Row| tables::k_of(row.value, row.id);
        let mut pairs = Vec::new();
        for row in left.iter().rev() {
            let partners = right.iter().filter(|partner| k_of(partner) == k_of(row));
            pairs.extend(partners.map(|partner| vec![Datum::Int8(row.id), Datum::Int8(partner.id)]));
        }
        let joined = format!(
            "SELECT a.id, b.id FROM t{table} a JOIN t{other} b ON a.k = b.k ORDER BY a.id DESC, b.id"
        );
        self.expect(&joined, pairs).await?;
        let mut groups: BTreeMap<i64, (i64, i64)> = BTreeMap::new();
        for row in &left {
            let (count, id_max) = groups.entry(k_of(row)).or_insert((0, i64::MIN));
            (*count, *id_max) = (*count + 1, row.id.max(*id_max));
        }
        let groups =
            groups.into_iter().map(|(k, (count, id_max))| [k, count, id_max].map(Datum::Int8).to_vec());
        let grouped = format!("SELECT k, count(*), max(id) FROM t{table} GROUP BY k ORDER BY k");
        self.expect(&grouped, groups.collect()).await
    }

    async fn expect(&mut self, text: &str, due: Vec<Vec<Datum>>) -> Result<()> {
        let rows = self.query(text, vec![]).await?.rows;
        if rows != due {
            self.fail(format!("{text} gave {rows:?}, due was {due:?}"));
        }
        Ok(())
    }

    /// All rows of a table, by id.
    pub(super) async fn all_rows(&mut self, table: u64) -> Result<Vec<Row>> {
        let answer = self.query(&format!("SELECT {COLUMNS} FROM t{table}"), vec![]).await?;
        let mut rows = self.rows(table, &answer);
        rows.sort_by_key(|row| row.id);
        self.record_range(table, (0, i64::MAX), rows.iter().map(|row| (row.id, row.value)).collect());
        Ok(rows)
    }
}
