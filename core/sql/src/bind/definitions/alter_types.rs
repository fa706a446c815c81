//! ALTER TYPE, ALTER DOMAIN and ALTER VIEW: what the thing is then.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::is_taken;
use crate::bind::definitions::temporary::refuse_temporary;
use crate::bind::definitions::user_types::{check_label, undefined};
use crate::ddl::{Ddl, TypeRewrite, ValueChange};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::Members;
use orrery_parse::ast::{self, AttributeChange, DomainChange, Name, TypeChange, ViewChange};
use orrery_types::catalog::{Catalog, Domain, UserType, UserTypeKind};
use orrery_types::{SqlType, names};
use std::collections::BTreeSet;

/// The fields of a composite type: names, types, and ids of domains.
type Fields = Vec<(String, SqlType, Option<u32>)>;

impl DdlBinder<'_, '_> {
    /// Errors: 42704, 42710, 42809, 42703.
    pub(crate) fn alter_type(&mut self, alter: &ast::AlterType) -> Result<Ddl> {
        let ast::AlterType { name, domain, change } = alter;
        let Some(found) = self.catalog.user_type(&self.names.stored(&name.text)).cloned() else {
            return Err(undefined(name));
        };
        let wrong = |what: &str| {
            let message = format!("{} is not {what}", name.own().text);
            Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message))
        };
        if *domain && !matches!(found.kind, UserTypeKind::Domain(_)) {
            return wrong("a domain");
        }
        if self.catalog.extension_of(found.id).is_some() {
            return Err(Error::unsupported("ALTER TYPE of an extension's type"));
        }
        let mut changed = (*found).clone();
        if let (TypeChange::Domain(change), UserTypeKind::Domain(of)) = (change, &mut changed.kind) {
            let mut of = of.clone();
            let checks = match self.change_domain(&found.name, &mut of, change)? {
                Ok(checks) => checks,
                Err(notice) => return Ok(Ddl::Nothing(notice)),
            };
            let columns = self.catalog.columns_of_domain(found.id);
            let domain = UserType { kind: UserTypeKind::Domain(of), ..changed };
            return Ok(Ddl::AlterDomain { domain, columns, checks });
        }
        match (change, &mut changed.kind) {
            (TypeChange::RenameTo(to), _) => {
                changed.name =
                    self.free_type_name(format!("{}{}", names::prefix_of(&found.name), to.text))?;
            }
            (TypeChange::SetSchema(schema), _) => {
                let stored = self.names.name_in(schema, &found.name)?;
                refuse_temporary(&stored, "a temporary type", schema.at)?;
                if stored != found.name {
                    changed.name = self.free_type_name(stored)?;
                }
            }
            (TypeChange::AddValue { label, if_not_exists, place }, UserTypeKind::Enum(labels)) => {
                if labels.contains(label) && *if_not_exists {
                    return Ok(Ddl::Nothing(format!("enum label \"{label}\" already exists, skipping")));
                }
                add_label(labels, label, place.as_ref())?;
            }
            (TypeChange::RenameValue { from, to }, UserTypeKind::Enum(labels)) => {
                check_label(to)?;
                let at = place_of(labels, from)?;
                if labels.contains(to) {
                    return Err(label_exists(to));
                }
                labels[at].clone_from(to);
            }
            (TypeChange::AddValue { .. } | TypeChange::RenameValue { .. }, _) => return wrong("an enum"),
            (TypeChange::RenameAttribute { from, to }, UserTypeKind::Composite(fields)) => {
                let at = attribute(fields, from, &found)?;
                refuse_twin(fields, to, &found)?;
                fields[at].0.clone_from(&to.text);
            }
            (TypeChange::Attributes(changes), UserTypeKind::Composite(fields)) => {
                for change in changes {
                    self.change_attribute(fields, change, &found)?;
                }
            }
            (TypeChange::RenameAttribute { .. } | TypeChange::Attributes(_), _) => {
                return wrong("a composite type");
            }
            (TypeChange::Domain(_), _) => return wrong("a domain"),
        }
        Ok(match value_change(change, &found) {
            Some(values) => Ddl::RewriteType(TypeRewrite::new(self.catalog, changed, values)),
            None => Ddl::AlterType(changed),
        })
    }

    fn free_type_name(&self, stored: String) -> Result<String> {
        if is_taken(self.catalog, &stored) {
            let message = format!("type \"{}\" already exists", names::last(&stored));
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
        }
        Ok(stored)
    }

    /// Changes a domain; gives the constraints that what is there is held against (an empty name: NOT NULL), or a notice that there is
    /// nothing to do. Errors: 42704, 42710, and those of expressions.
    fn change_domain(
        &mut self,
        name: &str,
        domain: &mut Domain,
        change: &DomainChange,
    ) -> Result<std::result::Result<Vec<String>, String>> {
        let own = names::last(name);
        let missing = |check: &Name| {
            let message = format!("constraint \"{}\" of domain \"{own}\" does not exist", check.text);
            Error::new(SqlState::UNDEFINED_OBJECT, message)
        };
        let place = |domain: &Domain, check: &Name| domain.checks.iter().position(|it| it.name == check.text);
        let mut held = Vec::new();
        match change {
            DomainChange::SetDefault(default) => {
                domain.default =
                    default.as_ref().map(|it| self.domain_default(name, domain.base, it)).transpose()?;
            }
            DomainChange::SetNotNull(on) => {
                held.extend((*on && !domain.not_null).then(String::new));
                domain.not_null = *on;
            }
            DomainChange::AddCheck { check, not_valid } => {
                let given = self.add_domain_check(name, domain, check)?;
                domain.checks.last_mut().into_iter().for_each(|it| it.unchecked = *not_valid);
                held.extend((!not_valid).then_some(given));
            }
            DomainChange::DropCheck { name: check, if_exists } => match place(domain, check) {
                Some(place) => drop(domain.checks.remove(place)),
                None if *if_exists => {
                    let message = format!("constraint \"{}\" of domain \"{own}\"", check.text);
                    return Ok(Err(format!("{message} does not exist, skipping")));
                }
                None => return Err(missing(check)),
            },
            DomainChange::RenameCheck { from, to } => {
                let at = place(domain, from).ok_or_else(|| missing(from))?;
                if place(domain, to).is_some() {
                    let message = format!("constraint \"{}\" for domain \"{own}\" already exists", to.text);
                    return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
                }
                domain.checks[at].name.clone_from(&to.text);
            }
            DomainChange::Validate(check) => {
                let at = place(domain, check).ok_or_else(|| missing(check))?;
                domain.checks[at].unchecked = false;
                held.push(check.text.clone());
            }
        }
        Ok(Ok(held))
    }

    fn change_attribute(&self, fields: &mut Fields, change: &AttributeChange, of: &UserType) -> Result<()> {
        match change {
            AttributeChange::Add(name, ty) => {
                refuse_twin(fields, name, of)?;
                let meant = self.names.meant(ty)?;
                self.refuse_row_type(meant.ty, name.at)?;
                refuse_cycle(self.catalog, meant.ty, of)?;
                fields.push((name.text.clone(), meant.ty, meant.domain.map(|it| it.id)));
            }
            AttributeChange::Drop { name, if_exists: true }
                if fields.iter().all(|field| field.0 != name.text) => {}
            AttributeChange::Drop { name, .. } => {
                let at = attribute(fields, name, of)?;
                fields.remove(at);
            }
            AttributeChange::SetType(name, ty) => {
                let at = attribute(fields, name, of)?;
                let meant = self.names.meant(ty)?;
                self.refuse_row_type(meant.ty, name.at)?;
                refuse_cycle(self.catalog, meant.ty, of)?;
                (fields[at].1, fields[at].2) = (meant.ty, meant.domain.map(|it| it.id));
            }
        }
        Ok(())
    }

    /// Errors: 42P01, 42809, 42703, 42701.
    pub(crate) fn alter_view(&mut self, alter: &ast::AlterView) -> Result<Ddl> {
        let ast::AlterView { name, if_exists, change } = alter;
        let stored = self.names.stored(&name.text).into_owned();
        let Some(view) = self.catalog.view(&stored).cloned() else {
            let own = name.own().text;
            if is_taken(self.catalog, &stored) {
                let message = format!("\"{own}\" is not a view");
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            if *if_exists {
                return Ok(Ddl::Nothing(format!("relation \"{own}\" does not exist, skipping")));
            }
            return Err(crate::bind::queries::scope::no_table(name));
        };
        let mut changed = (*view).clone();
        match change {
            ViewChange::RenameTo(to) if to.text == names::last(&view.name) => {
                return Err(Error::duplicate_relation(&to.text));
            }
            ViewChange::RenameTo(to) => {
                refuse_temporary(&view.name, "this renaming of a temporary view", name.at)?;
                changed.name = format!("{}{}", names::prefix_of(&view.name), to.text);
            }
            ViewChange::SetSchema(schema) => {
                refuse_temporary(&view.name, "moving a temporary view", name.at)?;
                changed.name = self.names.name_in(schema, &view.name)?;
            }
            ViewChange::RenameColumn { from, to } => {
                let own = names::last(&view.name);
                let place = |name: &Name| view.columns.iter().position(|column| column.name == name.text);
                let Some(at) = place(from) else {
                    let message = format!("column \"{}\" does not exist", from.text);
                    return Err(Error::new(SqlState::UNDEFINED_COLUMN, message));
                };
                if place(to).is_some() {
                    let message = format!("column \"{}\" of relation \"{own}\" already exists", to.text);
                    return Err(Error::new(SqlState::DUPLICATE_COLUMN, message));
                }
                changed.columns[at].name.clone_from(&to.text);
            }
            ViewChange::Options(check, security) => {
                changed.check_option = check.unwrap_or(changed.check_option);
                return Ok(Ddl::AlterView(changed, *security));
            }
        }
        Ok(Ddl::AlterView(changed, ast::ViewSecurity::default()))
    }
}

/// How stored values follow a change of the type `old`. `None`: they stay, or a field gets another type.
fn value_change(change: &TypeChange, old: &UserType) -> Option<ValueChange> {
    match (change, &old.kind) {
        (TypeChange::RenameValue { from, to }, _) => {
            Some(ValueChange::Label { from: from.clone(), to: to.clone() })
        }
        (TypeChange::RenameAttribute { .. }, UserTypeKind::Composite(fields)) => {
            Some(ValueChange::Fields((0..fields.len()).map(Some).collect()))
        }
        (TypeChange::Attributes(changes), UserTypeKind::Composite(fields)) => {
            let mut places: Vec<_> =
                fields.iter().zip(0..).map(|(field, place)| (&field.0, Some(place))).collect();
            for change in changes {
                match change {
                    AttributeChange::Add(name, _) => places.push((&name.text, None)),
                    AttributeChange::Drop { name, .. } => places.retain(|it| *it.0 != name.text),
                    AttributeChange::SetType(..) => return None,
                }
            }
            let places = places.iter().map(|it| it.1);
            places.clone().ne((0..fields.len()).map(Some)).then(|| ValueChange::Fields(places.collect()))
        }
        _ => None,
    }
}

/// Errors: 42P16 if the composite type would contain itself.
fn refuse_cycle(catalog: &Catalog, field: SqlType, of: &UserType) -> Result<()> {
    let (mut open, mut seen) = (vec![field], BTreeSet::new());
    while let Some(ty) = open.pop() {
        let SqlType::Record(id) = ty.element().unwrap_or(ty) else { continue };
        if id == of.id {
            let message =
                format!("composite type {} cannot be made a member of itself", names::last(&of.name));
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        if seen.insert(id) {
            open.extend(catalog.row_fields(id).iter().map(|it| it.1));
        }
    }
    Ok(())
}

fn label_exists(label: &str) -> Error {
    Error::new(SqlState::DUPLICATE_OBJECT, format!("enum label \"{label}\" already exists"))
}

fn place_of(labels: &[String], label: &str) -> Result<usize> {
    labels.iter().position(|it| it == label).ok_or_else(|| {
        let message = format!("\"{label}\" is not an existing enum label");
        Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
    })
}

fn add_label(labels: &mut Vec<String>, label: &String, place: Option<&(bool, String)>) -> Result<()> {
    check_label(label)?;
    if labels.contains(label) {
        return Err(label_exists(label));
    }
    let at = match place {
        None => labels.len(),
        Some((before, neighbor)) => place_of(labels, neighbor)? + usize::from(!before),
    };
    labels.insert(at, label.clone());
    Ok(())
}

fn attribute(fields: &Fields, name: &Name, of: &UserType) -> Result<usize> {
    fields.iter().position(|field| field.0 == name.text).ok_or_else(|| {
        let message =
            format!("column \"{}\" of relation \"{}\" does not exist", name.text, names::last(&of.name));
        Error::new(SqlState::UNDEFINED_COLUMN, message)
    })
}

fn refuse_twin(fields: &Fields, name: &Name, of: &UserType) -> Result<()> {
    if fields.iter().all(|field| field.0 != name.text) {
        return Ok(());
    }
    let message =
        format!("column \"{}\" of relation \"{}\" already exists", name.text, names::last(&of.name));
    Err(Error::new(SqlState::DUPLICATE_COLUMN, message))
}
