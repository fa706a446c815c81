//! The clauses for sharded tables (docs/operating/sharding.md).

use super::ast::{AlterAction, ShardKey, SplitPoints};
use super::parser::Parser;
use orrery_base::Result;
use orrery_base::sharding::ShardAction;

impl Parser<'_> {
    /// Of ALTER TABLE. `None`: it is another action.
    pub(super) fn shard_clause(&mut self) -> Result<Option<AlterAction>> {
        if self.accept_all(&["shard", "by"])? {
            return self.shard_key().map(|it| Some(AlterAction::Shard(Some(it))));
        } else if self.accept("unshard")? {
            return Ok(Some(AlterAction::Shard(None)));
        } else if self.accept_all(&["split", "into"])? {
            return Ok(Some(AlterAction::Split { at: SplitPoints::Parts(self.unsigned()?), merges: false }));
        }
        let merges = self.accept_all(&["unsplit", "at"])?;
        if !merges && !self.accept_all(&["split", "at"])? {
            return Ok(None);
        }
        self.expect("values")?;
        let rows = self.list(|parser| {
            parser.expect_punct(b'(')?;
            let row = parser.list(Parser::expr)?;
            parser.expect_punct(b')').map(|()| row)
        })?;
        Ok(Some(AlterAction::Split { at: SplitPoints::Values(rows), merges }))
    }

    /// Of ALTER SYSTEM. `None`: it is about a setting.
    pub(super) fn shard_action(&mut self) -> Result<Option<ShardAction>> {
        Ok(Some(if self.accept_all(&["move", "shard"])? {
            ShardAction::Move {
                shard: self.unsigned()?,
                from: Some(self.node_after("from")?),
                to: self.node_after("to")?,
            }
        } else if self.accept_all(&["move", "leader", "of", "shard"])? {
            ShardAction::Lead { shard: self.unsigned()?, node: self.node_after("to")? }
        } else if self.accept_all(&["revert", "shard", "decision"])? {
            ShardAction::Revert { decision: self.unsigned()? }
        } else if self.accept_all(&["set", "shard", "replicas"])? {
            self.expect("to")?;
            ShardAction::SetReplicaCount {
                count: if self.accept("default")? { None } else { Some(self.unsigned()?) },
            }
        } else if self.accept_all(&["recover", "shard"])? {
            let shard = self.unsigned()?;
            let names_node = self.accept_all(&["from", "node"])?;
            ShardAction::Recover { shard, node: names_node.then(|| self.unsigned()).transpose()? }
        } else if self.accept_all(&["abandon", "shard"])? {
            ShardAction::Abandon { shard: self.unsigned()? }
        } else {
            return Ok(None);
        }))
    }

    fn shard_key(&mut self) -> Result<ShardKey> {
        let is_hashed = self.accept("hash")?;
        if !is_hashed {
            self.expect("range")?;
        }
        let columns = if self.is_punct(b'(')? { self.name_list()? } else { Vec::new() };
        let colocated_with =
            self.accept_all(&["colocate", "with"])?.then(|| self.table_name()).transpose()?;
        Ok(ShardKey { is_hashed, columns, colocated_with })
    }

    fn node_after(&mut self, word: &str) -> Result<u16> {
        self.expect(word)?;
        self.expect("node")?;
        self.unsigned()
    }

    fn unsigned<T: TryFrom<i64>>(&mut self) -> Result<T> {
        let token = self.peek()?;
        self.integer()?.try_into().map_err(|_| self.unexpected(token))
    }
}
