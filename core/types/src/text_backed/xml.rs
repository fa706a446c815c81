//! `xml`: the check that a text is well-formed. External entities are empty, and no DTD is fetched or validated against.

use orrery_base::{Error, Result, SqlState};
use roxmltree::{Document, Node, ParsingOptions};
use std::borrow::Cow;
use std::collections::BTreeSet;

// The parser cannot be stopped. These limits keep its time and memory linear in the length of the text.
const ATTRIBUTE_COUNT_MAX: usize = 1_024;
const PREFIX_COUNT_MAX: usize = 256;
const UNDECLARED_PREFIX_COUNT_MAX: usize = 16;
const ENTITY_COUNT_MAX: usize = 256;
const EXPANDED_BYTES_MAX: usize = 1 << 20;
/// The parser follows at most so many references within the entity of one reference.
const NESTED_REFERENCE_COUNT_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// It has one root element.
    Document,
    /// A document, or any sequence of elements and text.
    Content,
}

/// Errors: 2200M, 2200N, 54000.
pub fn check(text: &str, form: Form) -> Result<()> {
    check_limits(text)?;
    match parse(text) {
        Err(error) if !is_well_formed_inside_element(text, form) => Err(malformed(form, &error)),
        _ => Ok(()),
    }
}

/// Errors: 54000.
pub fn is_well_formed(text: &str, form: Form) -> Result<bool> {
    check_limits(text)?;
    Ok(parse(text).is_ok() || is_well_formed_inside_element(text, form))
}

/// The tree of a document whose prefixes are all declared. Errors: 2200M, 54000.
pub fn document(text: &str) -> Result<Document<'_>> {
    check_limits(text)?;
    parse(text).map_err(|error| malformed(Form::Document, &error))
}

/// A client gets the text in its own encoding, so the declaration loses the encoding's name. It is left out if it then says nothing.
pub fn shown(text: &str) -> Cow<'_, str> {
    let (declaration, body) = split_declaration(text);
    match (declared(declaration, "version"), declared(declaration, "standalone")) {
        (None, _) => text.into(),
        (Some("1.0"), None) => body.strip_prefix('\n').unwrap_or(body).into(),
        (Some(version), None) => format!("<?xml version=\"{version}\"?>{body}").into(),
        (Some(version), Some(standalone)) => {
            format!("<?xml version=\"{version}\" standalone=\"{standalone}\"?>{body}").into()
        }
    }
}

fn parse(text: &str) -> std::result::Result<Document<'_>, roxmltree::Error> {
    let (declaration, _) = split_declaration(text);
    if !matches!(declared(declaration, "standalone"), None | Some("yes" | "no")) {
        return Err(roxmltree::Error::InvalidString("yes or no", roxmltree::TextPos::new(1, 1)));
    }
    let options = ParsingOptions {
        allow_dtd: true,
        entity_resolver: Some(&|_, _| Ok(Some(""))),
        ..ParsingOptions::default()
    };
    Document::parse_with_options(text, options)
}

/// The parser takes only documents that declare their prefixes. An element around the text makes up for both.
fn is_well_formed_inside_element(text: &str, form: Form) -> bool {
    let (declaration, body) = split_declaration(text);
    let mut namespaces = String::new();
    for _ in 0..=UNDECLARED_PREFIX_COUNT_MAX {
        match parse(&format!("{declaration}<_{namespaces}>{body}</_>")) {
            Ok(tree) => {
                let children = || tree.root_element().children();
                let mut texts = children().filter(Node::is_text).filter_map(|node| node.text());
                return form == Form::Content
                    || children().filter(Node::is_element).count() == 1
                        && texts.all(|text| text.trim_ascii().is_empty());
            }
            Err(roxmltree::Error::UnknownNamespace(prefix, _)) => {
                namespaces.push_str(&format!(" xmlns:{prefix}='{prefix}'"))
            }
            Err(_) => break,
        }
    }
    false
}

fn split_declaration(text: &str) -> (&str, &str) {
    let is_declared = text.strip_prefix("<?xml").is_some_and(|rest| rest.starts_with(char::is_whitespace));
    text.split_at(if is_declared { text.find("?>").map_or(0, |end| end + 2) } else { 0 })
}

fn declared<'a>(declaration: &'a str, name: &str) -> Option<&'a str> {
    declaration.split(name).nth(1)?.split(['"', '\'']).nth(1)
}

fn malformed(form: Form, error: &roxmltree::Error) -> Error {
    let refusal = match form {
        Form::Document => Error::new(SqlState::INVALID_XML_DOCUMENT, "invalid XML document"),
        Form::Content => Error::new(SqlState::INVALID_XML_CONTENT, "invalid XML content"),
    };
    refusal.with_detail(error.to_string())
}

fn check_limits(text: &str) -> Result<()> {
    let too_many = |what: &str| {
        Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("the XML value has too many {what}")))
    };
    let mut prefixes = BTreeSet::new();
    // No attribute's value holds a `<`, so each piece begins with a whole tag.
    for mut tag in text.split('<').skip(1).filter(|piece| !piece.starts_with(['!', '?'])) {
        let mut attribute_count = 0;
        while let Some([name, _, rest]) = split_quoted(tag) {
            prefixes.extend(name.trim_ascii().rsplit_once("xmlns:").map(|(_, prefix)| prefix));
            attribute_count += 1;
            if attribute_count > ATTRIBUTE_COUNT_MAX || prefixes.len() > PREFIX_COUNT_MAX {
                return too_many("attributes or namespaces");
            }
            tag = rest;
        }
    }
    let mut longest_entity = 0;
    let mut fan_out = 1;
    for (number, (start, _)) in text.match_indices("<!ENTITY").enumerate() {
        if number == ENTITY_COUNT_MAX {
            return too_many("entities");
        }
        let Some([_, value, _]) = split_quoted(&text[start..]) else { continue };
        longest_entity = value.len().max(longest_entity);
        if reference_count(value) > 0 {
            fan_out = NESTED_REFERENCE_COUNT_MAX;
        }
    }
    let expanded_bytes = reference_count(text).saturating_mul(fan_out).saturating_mul(longest_entity);
    if expanded_bytes > EXPANDED_BYTES_MAX { too_many("references to entities") } else { Ok(()) }
}

/// What stands before, within and after the next quotes of a tag.
fn split_quoted(tag: &str) -> Option<[&str; 3]> {
    let (before, rest) = tag.split_at(tag.find(['"', '\'', '>'])?);
    let quote = rest.chars().next().filter(|mark| *mark != '>')?;
    let (value, after) = rest[1..].split_once(quote)?;
    Some([before, value, after])
}

fn reference_count(text: &str) -> usize {
    text.split('&').skip(1).filter(|name| !name.starts_with('#')).count()
}
