//! A query string as a tree: one [`Query`] for the resource, and one for each that it embeds.

mod cursor;
mod filter;
mod select;

use crate::error::Code;
use crate::request::Request;
use cursor::Cursor;
pub(crate) use filter::{Condition, Test};
use orrery_base::Result;
pub(crate) use select::{Column, Embed, Item, Order};

/// A column, and a path into its JSON.
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) path: Vec<Step>,
}

pub(crate) struct Step {
    /// `->` or `->>`
    pub(crate) arrow: &'static str,
    pub(crate) key: Key,
}

pub(crate) enum Key {
    Name(String),
    Index(i32),
}

#[derive(Default)]
pub(crate) struct Query {
    pub(crate) items: Vec<Item>,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) order: Vec<Order>,
    pub(crate) limit: Option<u64>,
    pub(crate) offset: u64,
}

#[derive(Default)]
pub(crate) struct QueryString<'a> {
    pub(crate) query: Query,
    pub(crate) columns: Option<Vec<String>>,
    pub(crate) on_conflict: Option<Vec<String>>,
    /// Of a function that is called with GET: the pairs that are no filters.
    pub(crate) arguments: Vec<(&'a str, &'a str)>,
}

impl QueryString<'_> {
    pub(crate) fn parse(request: &Request) -> Result<QueryString<'_>> {
        let mut parsed = QueryString::default();
        let select =
            request.pairs.iter().find(|it| it.0 == "select" && !it.1.is_empty()).map_or("*", |it| &it.1);
        parsed.query.items = Cursor::whole(select, |it| it.list(Cursor::item))?;
        for (key, value) in &request.pairs {
            let names = || Cursor::whole(value, |it| it.list(Cursor::name)).map(Some);
            match key.as_str() {
                "select" => {}
                "columns" | "on_conflict" if value.is_empty() => {}
                "columns" => parsed.columns = names()?,
                "on_conflict" => parsed.on_conflict = names()?,
                "order" | "limit" | "offset" | "and" | "or" => parsed.query.add(key, value)?,
                _ if request.is_call
                    && request.is_read()
                    && !key.contains('.')
                    && Cursor::whole(value, |it| it.test(false)).is_err() =>
                {
                    parsed.arguments.push((key, value))
                }
                _ => parsed.query.add(key, value)?,
            }
        }
        Ok(parsed)
    }
}

impl Query {
    pub(crate) fn embeds(&self) -> impl Iterator<Item = &Embed> {
        self.items.iter().filter_map(|it| if let Item::Embed(embed) = it { Some(embed) } else { None })
    }

    /// Such an embedding only filters.
    pub(crate) fn selects_nothing(&self) -> bool {
        self.items.iter().all(|it| matches!(it, Item::Embed(embed) if embed.query.selects_nothing()))
    }

    fn add(&mut self, key: &str, value: &str) -> Result<()> {
        let count =
            || value.parse::<u64>().map_err(|_| Code::Range.error(format!("{key} must be a whole number")));
        match key {
            "order" => self.order.extend(Cursor::whole(value, |it| it.list(Cursor::order))?),
            "limit" => self.limit = Some(count()?),
            "offset" => self.offset = count()?,
            "and" | "or" | "not.and" | "not.or" => {
                self.conditions.push(Cursor::whole(&format!("{key}{value}"), Cursor::condition)?)
            }
            _ => match Cursor::whole(key, |it| Ok((it.field()?, it.eat(".").then(|| it.take_rest()))))? {
                (field, Some(inner)) => self.embedded(&field.name)?.add(inner, value)?,
                (field, None) => {
                    self.conditions.push(Condition::Test(field, Cursor::whole(value, |it| it.test(false))?))
                }
            },
        }
        Ok(())
    }

    /// By its key in the response, or else by its name.
    pub(crate) fn embed(&self, name: &str) -> Option<&Embed> {
        self.embeds().find(|it| it.key == name).or_else(|| self.embeds().find(|it| it.name == name))
    }

    fn embedded(&mut self, name: &str) -> Result<&mut Query> {
        let key = self.embed(name).map(|it| it.key.clone());
        let found = self.items.iter_mut().find_map(|item| match item {
            Item::Embed(embed) if Some(&embed.key) == key.as_ref() => Some(&mut embed.query),
            _ => None,
        });
        found.ok_or_else(|| not_embedded(name))
    }
}

pub(crate) fn not_embedded(name: &str) -> orrery_base::Error {
    Code::NotEmbedded.error(format!("'{name}' is not embedded by this request's select"))
}
