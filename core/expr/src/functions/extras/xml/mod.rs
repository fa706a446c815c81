//! The functions of `xml`: checks of its form, and XPath 1.0.

mod nodes;
mod writer;

use super::declare::{Text, Typed, Unparsed, functions, overload};
use super::{TEXTS, text};
use crate::functions::arrays::text_of;
use crate::functions::kernel::{self, Row};
use crate::functions::text_search::Cached;
use crate::functions::{Scalar, TypedCall, Value};
use nodes::{Meter, MeteredNode};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::xml::{self, Form};
use std::collections::BTreeMap;
use xpath_eval::{EvaluationContext, Value as Found};

// The library parses and evaluates an expression by recursion.
const NESTING_MAX: usize = 16;
const OPERATOR_COUNT_MAX: usize = 96;
const EXPRESSION_BYTES_MAX: usize = 64 << 10;

const XML: SqlType = SqlType::TextBacked(TextBacked::Xml);

type Xml = Unparsed<roxmltree::Document<'static>>;

impl Typed for roxmltree::Document<'_> {
    const TYPE: SqlType = XML;
}

/// Gives the text back if there is memory for its tree.
fn affordable<'a>(source: &'a str, governor: &Governor) -> Result<&'a str> {
    governor.check_value(parsing_bytes(source.as_bytes(), XML)).map(|()| source)
}

fn compile(expression: &str) -> Result<xpath_eval::Expr> {
    let mut quote = None;
    let mut nesting = 0_usize;
    let mut operator_count = 0;
    for (place, c) in expression.char_indices() {
        match (quote, c) {
            (Some(open), _) => quote = quote.filter(|_| c != open),
            (None, '"' | '\'') => quote = Some(c),
            (None, '(' | '[') => nesting += 1,
            (None, ')' | ']') => nesting = nesting.saturating_sub(1),
            (None, _) => {
                let is_word =
                    ["and", "or", "div", "mod"].iter().any(|word| expression[place..].starts_with(word));
                operator_count += usize::from(is_word || "|+-*=<>".contains(c));
            }
        }
        if nesting > NESTING_MAX || operator_count > OPERATOR_COUNT_MAX || place > EXPRESSION_BYTES_MAX {
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "the XPath expression is too complex"));
        }
    }
    xpath_eval::parse(expression).map_err(invalid_expression)
}

fn invalid_expression(reason: impl ToString) -> Error {
    Error::new(SqlState::INVALID_ARGUMENT_FOR_XQUERY, "invalid XPath expression")
        .with_detail(reason.to_string())
}

/// The URI of each prefix. Errors: 22000, 22004.
fn namespaces(row: &Row<'_>) -> Result<BTreeMap<String, String>> {
    let mut uris = BTreeMap::from([("xml".to_owned(), roxmltree::NS_XML_URI.to_owned())]);
    if row.arg_count() < 3 {
        return Ok(uris);
    }
    let pairs = row.array(2)?;
    if !pairs.items.is_empty() && !matches!(&pairs.dimensions[..], [_, second] if second.length == 2) {
        return Err(Error::new(SqlState::DATA_EXCEPTION, "invalid array for XML namespace mapping")
            .with_detail("It must have two dimensions, and a prefix and a URI in each row."));
    }
    if pairs.items.iter().any(Datum::is_null) {
        return Err(Error::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            "neither namespace name nor URI may be null",
        ));
    }
    for pair in pairs.items.chunks(2) {
        uris.insert(text_of(&pair[0])?.to_owned(), text_of(&pair[1])?.to_owned());
    }
    Ok(uris)
}

fn search(call: &TypedCall<'_>, result: fn(Found<MeteredNode<'_>>) -> Result<Datum>) -> Result<Value> {
    let governor = call.context.governor;
    let mut expression = Cached::EMPTY;
    kernel::rows(call.args, call.row_count, call.result, |row, out| {
        let uris = namespaces(row)?;
        let expression = expression.get(row.text(0)?, compile)?;
        governor.spend(row.text(1)?.len())?;
        let document = xml::document(affordable(row.text(1)?, governor)?)?;
        let meter = Meter::new(governor);
        let uri_of = |prefix: &str| {
            if !uris.contains_key(prefix) {
                meter.fail(invalid_expression(format!("The prefix \"{prefix}\" has no namespace.")));
            }
            uris.get(prefix).cloned()
        };
        let mut context = EvaluationContext::new(MeteredNode::root(&document, &meter));
        context.namespaces = Some(&uri_of);
        let value = xpath_eval::evaluate(expression, &context).map_err(invalid_expression).and_then(result);
        meter.finish()?;
        out.push(&value?)
    })
}

fn xpath(call: &TypedCall<'_>) -> Result<Value> {
    search(call, |found| {
        let items = match found {
            Found::NodeSet(nodes) => {
                nodes.into_iter().map(|node| writer::write(node).map(text)).collect::<Result<_>>()?
            }
            Found::Boolean(truth) => vec![text(truth.to_string())],
            Found::Number(number) => vec![text(orrery_types::text::format(
                &Datum::Float8(number),
                SqlType::Float8,
                Default::default(),
            ))],
            Found::String(string) => vec![text(writer::escaped(&string))],
        };
        Ok(Datum::Array(ArrayValue::of(XML, items).into()))
    })
}

fn xpath_exists(call: &TypedCall<'_>) -> Result<Value> {
    search(call, |found| Ok(Datum::Bool(!matches!(found, Found::NodeSet(nodes) if nodes.is_empty()))))
}

static SEARCHES: &[Scalar] = &[
    overload("xpath", &[SqlType::Text, XML], Vec::<Xml>::TYPE, xpath),
    overload("xpath", &[SqlType::Text, XML, TEXTS], Vec::<Xml>::TYPE, xpath),
    overload("xpath_exists", &[SqlType::Text, XML], SqlType::Bool, xpath_exists),
    overload("xpath_exists", &[SqlType::Text, XML, TEXTS], SqlType::Bool, xpath_exists),
];

pub(super) static ENTRIES: &[&[Scalar]] = functions! {
    governor, SEARCHES;
    "xml_is_well_formed_content" (source: Text) -> bool = xml::is_well_formed(affordable(source, governor)?, Form::Content)?;
    "xml_is_well_formed_document" (source: Text) -> bool = xml::is_well_formed(affordable(source, governor)?, Form::Document)?;
    // The parser writes these for IS DOCUMENT, XMLPARSE and XMLSERIALIZE.
    "is_document" (value: Xml) -> bool = xml::is_well_formed(affordable(value, governor)?, Form::Document)?;
    "xmlparse" (source: Text, is_document: bool) -> Xml = {
        xml::check(affordable(source, governor)?, if is_document { Form::Document } else { Form::Content })?;
        source.to_owned()
    };
    "xmlserialize" (value: Xml, is_document: bool) -> Text = {
        if is_document && !xml::is_well_formed(affordable(value, governor)?, Form::Document)? {
            return Err(Error::new(SqlState::NOT_AN_XML_DOCUMENT, "not an XML document"));
        }
        value.to_owned()
    };
};
