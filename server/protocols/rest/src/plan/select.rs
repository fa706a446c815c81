//! SELECT, with a correlated subquery for each embedded resource.

use super::{Builder, Page, Source, clause, list};
use crate::error::{Code, at_most};
use crate::joins::{Join, Link};
use crate::syntax::{Column, Embed, Field, Item, Order, Query, not_embedded};
use orrery_base::{Error, Result};
use orrery_types::catalog::full_name;
use orrery_types::names::quoted;

/// A filter on an embedded resource repeats its subqueries, so without a limit the text could grow exponentially.
const SUBQUERY_COUNT_MAX: usize = 200;
const COLUMN_COUNT_MAX: usize = 1664;

pub(super) struct Select {
    pub(super) sql: String,
    /// The names of its columns, quoted.
    keys: Vec<String>,
}

/// An embedded resource, and what ties it to its parent's row.
pub(super) struct Joined<'a> {
    source: Source<'a>,
    from: String,
    ties: Vec<String>,
    is_to_one: bool,
}

#[derive(Default)]
struct Outputs {
    /// Expressions, and their quoted names.
    columns: Vec<(String, String)>,
    lateral_joins: String,
}

impl<'a> Builder<'a> {
    pub(super) fn select(
        &mut self,
        source: &Source<'a>,
        from: &str,
        ties: Vec<String>,
        query: &Query,
        page: Page,
    ) -> Result<Select> {
        let (mut outputs, mut groups, is_aggregated) =
            (Outputs::default(), Vec::new(), self.is_aggregated(source, query));
        for item in &query.items {
            let start = outputs.columns.len();
            match item {
                Item::All => outputs.columns.extend(
                    source.relation.columns.iter().map(|it| (self.column(source, it.0), quoted(it.0))),
                ),
                Item::Column(column) => {
                    outputs.columns.push((self.output(source, column)?, quoted(&column.key)))
                }
                Item::Embed(embed) => self.embed(source, embed, is_aggregated, &mut outputs)?,
            }
            at_most(outputs.columns.len(), COLUMN_COUNT_MAX, "columns")?;
            if is_aggregated && !self.is_aggregate(source, item) {
                groups.extend((start..outputs.columns.len()).map(|it| (it + 1).to_string()));
            }
        }
        let Outputs { columns, lateral_joins } = outputs;
        let mut sql = format!(
            "SELECT {} FROM {from}{lateral_joins}",
            list(columns.iter().map(|(value, key)| format!("{value} AS {key}")))
        );
        sql += &self.where_clause(source, ties, query)?;
        sql += &clause("GROUP BY", &groups, ", ");
        sql += &clause(
            "ORDER BY",
            &query.order.iter().map(|it| self.order(source, query, it)).collect::<Result<Vec<_>>>()?,
            ", ",
        );
        if let Some(limit) = page.limit {
            sql += &format!(" LIMIT {limit}");
        }
        // As a parameter, so that all later pages share a plan.
        if page.offset > 0 {
            sql += &format!(" OFFSET {}", self.param(&page.offset.to_string()));
        }
        Ok(Select { sql, keys: columns.into_iter().map(|it| it.1).collect() })
    }

    pub(super) fn is_aggregated(&self, source: &Source<'a>, query: &Query) -> bool {
        query.items.iter().any(|it| self.is_aggregate(source, it))
    }

    fn is_aggregate(&self, source: &Source<'a>, item: &Item) -> bool {
        let Item::Column(Column { field, aggregate, .. }) = item else { return false };
        aggregate.is_some() || field.as_ref().is_some_and(|it| self.is_row_count(source, it))
    }

    /// `count` is the older form of `count()`, unless there is such a column.
    fn is_row_count(&self, Source { relation, .. }: &Source<'a>, Field { name, path }: &Field) -> bool {
        name == "count"
            && path.is_empty()
            && relation.column(name).is_none()
            && self.schema.computed(relation, name).is_none()
    }

    fn output(&mut self, source: &Source<'a>, column: &Column) -> Result<String> {
        let cast = |value: String, ty: &Option<String>| {
            ty.iter().fold(value, |value, ty| format!("CAST({value} AS {ty})"))
        };
        let value = match &column.field {
            None => "*".to_owned(),
            Some(field) if self.is_row_count(source, field) => "count(*)".to_owned(),
            Some(field) => self.field(source, field)?.0,
        };
        let value =
            column.aggregate.iter().fold(cast(value, &column.cast), |value, name| format!("{name}({value})"));
        Ok(cast(value, &column.result_cast))
    }

    fn embed(
        &mut self,
        parent: &Source<'a>,
        embed: &Embed,
        is_group_key: bool,
        outputs: &mut Outputs,
    ) -> Result<()> {
        let (Joined { source, from, ties, is_to_one }, query) = (self.join(parent, embed)?, &embed.query);
        if query.selects_nothing() {
            return Ok(());
        }
        if embed.is_spread && self.is_aggregated(&source, query) {
            return Err(Error::unsupported("an aggregate in a spread resource"));
        }
        let limit = query.limit.into_iter().chain(self.request.max_rows.filter(|_| !is_to_one)).min();
        let Select { sql, keys } =
            self.select(&source, &from, ties, query, Page { offset: query.offset, limit })?;
        // `json` has no equality.
        let (alias, cast) = (&source.alias, if is_group_key { "::jsonb" } else { "" });
        let array = |of: &str| format!("coalesce(json_agg({alias}.{of}), '[]'){cast}");
        if !embed.is_spread {
            let value = if is_to_one { format!("row_to_json({alias}.*){cast}") } else { array("*") };
            outputs.columns.push((format!("(SELECT {value} FROM ({sql}) {alias})"), quoted(&embed.key)));
            return Ok(());
        }
        let row = match is_to_one {
            true => sql,
            false if keys.is_empty() => {
                return Err(Code::Syntax.error(format!("'{}' has no columns to spread", embed.name)));
            }
            false => format!(
                "SELECT {} FROM ({sql}) {alias}",
                list(keys.iter().map(|it| format!("{} AS {it}", array(it))))
            ),
        };
        outputs.lateral_joins += &format!(" LEFT JOIN LATERAL ({row}) {alias} ON true");
        outputs.columns.extend(keys.into_iter().map(|key| (format!("{alias}.{key}"), key)));
        Ok(())
    }

    /// Whether the parent's row has a row of the resource that passes its filters.
    pub(super) fn exists(&mut self, parent: &Source<'a>, embed: &Embed) -> Result<String> {
        let Joined { source, from, ties, .. } = self.join(parent, embed)?;
        let mut sql =
            format!("EXISTS (SELECT FROM {from}{}", self.where_clause(&source, ties, &embed.query)?);
        if embed.query.offset > 0 || embed.query.limit == Some(0) {
            sql += &format!(" LIMIT {} OFFSET {}", embed.query.limit.unwrap_or(1), embed.query.offset);
        }
        Ok(sql + ")")
    }

    fn order(
        &mut self,
        parent: &Source<'a>,
        query: &Query,
        Order { embed, field, modifiers }: &Order,
    ) -> Result<String> {
        let Some(name) = embed else { return Ok(self.field(parent, field)?.0 + modifiers) };
        let embed = query.embed(name).ok_or_else(|| not_embedded(name))?;
        let Joined { source, from, ties, is_to_one } = self.join(parent, embed)?;
        if !is_to_one {
            return Err(
                Code::OrderByMany.error(format!("cannot order by '{name}', of which a row may have several"))
            );
        }
        let value = self.field(&source, field)?.0;
        Ok(format!(
            "(SELECT {value} FROM {from}{}){modifiers}",
            self.where_clause(&source, ties, &embed.query)?
        ))
    }

    fn join(&mut self, parent: &Source<'a>, embed: &Embed) -> Result<Joined<'a>> {
        self.subquery_count += 1;
        at_most(self.subquery_count, SUBQUERY_COUNT_MAX, "uses of embedded resources")?;
        let (join, relation) = self.schema.join(&parent.relation, embed)?;
        let alias = format!("t{}", self.subquery_count);
        let (from, ties) = match &join {
            Join::Direct(link) => (format!("{} {alias}", relation.sql), self.ties(parent, link, &alias)),
            Join::Computed(function) => {
                (format!("{} {alias}", self.call_on_row(parent, function)), Vec::new())
            }
            Join::Through(first, second) => {
                let junction =
                    Source { relation: Default::default(), alias: format!("j{}", self.subquery_count) };
                let from = format!(
                    "{} {}, {} {alias}",
                    full_name(self.schema.catalog, &first.owner.name),
                    junction.alias,
                    relation.sql
                );
                (
                    from,
                    [self.ties(parent, first, &junction.alias), self.ties(&junction, second, &alias)]
                        .concat(),
                )
            }
        };
        Ok(Joined { source: Source { relation, alias }, from, ties, is_to_one: join.is_to_one() })
    }

    fn ties(&mut self, parent: &Source<'a>, link: &Link<'a>, alias: &str) -> Vec<String> {
        link.pairs()
            .map(|(near, far)| format!("{alias}.{} = {}", quoted(far), self.column(parent, near)))
            .collect()
    }
}
