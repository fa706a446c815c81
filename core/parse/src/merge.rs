//! MERGE.

use super::ast::{CommonTable, MatchKind, Merge, MergeAction, MergeClause};
use super::parser::Parser;
use orrery_base::Result;

impl Parser<'_> {
    /// What follows MERGE.
    pub(super) fn merge(&mut self, with: Vec<CommonTable>) -> Result<Merge> {
        self.expect("into")?;
        let (table, only) = self.table_with_only()?;
        let alias = if self.is_word("using")? { None } else { self.alias()? };
        self.expect("using")?;
        let source = self.table_expr()?;
        self.expect("on")?;
        let on = self.expr()?;
        let mut clauses = vec![self.merge_clause()?];
        while self.is_word("when")? {
            clauses.push(self.merge_clause()?);
        }
        Ok(Merge { with, table, only, alias, source, on, clauses, returning: self.returning()? })
    }

    fn merge_clause(&mut self) -> Result<MergeClause> {
        let at = self.at()?;
        self.expect("when")?;
        let kind = self.match_kind()?;
        let condition = if self.accept("and")? { Some(self.expr()?) } else { None };
        self.expect("then")?;
        let action = if self.accept("do")? {
            self.expect("nothing")?;
            MergeAction::Nothing
        } else if kind == MatchKind::NotMatchedByTarget {
            self.merge_insert()?
        } else if self.accept("delete")? {
            MergeAction::Delete
        } else {
            self.expect("update")?;
            self.expect("set")?;
            let assignments = self.list(|parser| parser.assignments())?;
            MergeAction::Update(assignments.into_iter().flatten().collect())
        };
        Ok(MergeClause { kind, condition, action, at })
    }

    fn match_kind(&mut self) -> Result<MatchKind> {
        if self.accept("matched")? {
            return Ok(MatchKind::Matched);
        }
        self.expect("not")?;
        self.expect("matched")?;
        if self.accept_all(&["by", "source"])? {
            return Ok(MatchKind::NotMatchedBySource);
        }
        self.accept_all(&["by", "target"])?;
        Ok(MatchKind::NotMatchedByTarget)
    }

    fn merge_insert(&mut self) -> Result<MergeAction> {
        self.expect("insert")?;
        let columns = if self.is_punct(b'(')? { self.name_list()? } else { Vec::new() };
        let overriding = self.overriding()?;
        if self.accept("default")? {
            self.expect("values")?;
            return Ok(MergeAction::Insert { columns: Vec::new(), overriding, values: Vec::new() });
        }
        self.expect("values")?;
        self.expect_punct(b'(')?;
        let values = self.list(|parser| parser.expr())?;
        self.expect_punct(b')')?;
        Ok(MergeAction::Insert { columns, overriding, values })
    }
}
