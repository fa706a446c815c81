//! `has_table_privilege` and the like, and `pg_has_role`. Their arguments may be columns, and a running plan has no catalog: so the binder
//! writes the roles and the grants into the plan, as dictionaries.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::Located;
use crate::bind::expressions::resolve::no_function;
use crate::bind::system::text;
use crate::system::{self, dictionary, oids};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::arrays::text_of;
use orrery_expr::functions::{Scalar, typed_entry};
use orrery_parse::ast::Name;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{Acl, ObjectKind, Privileges, RoleId};
use orrery_types::datum::Datum;
use orrery_types::{CastContext, Reg, SqlType};

/// What a function asks about.
#[derive(Clone, Copy, PartialEq)]
enum Subject {
    Object(ObjectKind),
    Column,
    AnyColumn,
    Role,
    /// Languages, tablespaces and the like, on which nothing is granted here.
    Other,
}

/// Being a member of a role, beside having its privileges (USAGE).
const MEMBER: Privileges = Privileges::CREATE;
/// How far above a privilege's bit that of its grant option is.
const OPTION_SHIFT: u32 = 16;
/// The grantee that stands for all superusers.
const SUPERUSERS: i64 = -1;
/// The object that stands for all of the system's own.
const SYSTEM: i64 = -1;

/// Of a role, an object, a column's number (0: none) and the bits that are asked for; then the roles as rows of a role and one whose
/// privileges it has, and the grants as rows of object, column, grantee and bits. NULL for an object or a column that is not there.
static HOLDS: Scalar = typed_entry("holds", &[SqlType::Unknown; 6], SqlType::Bool, true, |call| {
    call.rows(true, |values| {
        let [role, object, column, wanted] = [0, 1, 2, 3].map(|it| number(&values[it]));
        let is_system =
            (1..oids::FIRST_USER).contains(&object) || (oids::BUILT_IN..oids::OPERATORS).contains(&object);
        let (roles, mut grants) = (rows_of::<2>(&values[4], role), rows_of::<4>(&values[5], object));
        if grants.is_empty() && is_system {
            grants = rows_of(&values[5], SYSTEM);
        } else if !grants.iter().any(|it| it[1] == column) {
            return Ok(Datum::Null);
        }
        let is_own = |grantee: i64| grantee == 0 || roles.iter().any(|it| it[1] == grantee);
        Ok(Datum::Bool(
            grants.iter().any(|it| [0, column].contains(&it[1]) && is_own(it[2]) && it[3] & wanted != 0),
        ))
    })
});

/// The bits of a list of privileges, which must be among the second argument's. Errors: 22023.
static BITS: Scalar =
    typed_entry("privileges", &[SqlType::Text, SqlType::Int8], SqlType::Int8, true, |call| {
        call.rows(true, |values| {
            let mut bits = 0;
            for given in text_of(&values[0])?.split(',').map(str::trim) {
                let words = given.to_ascii_lowercase();
                let option = words
                    .strip_suffix(" with grant option")
                    .or_else(|| words.strip_suffix(" with admin option"));
                let name = option.unwrap_or(&words);
                let found = Privileges::named(name)
                    .or((name == "member").then_some(MEMBER))
                    .map(|it| i64::from(it.0));
                let Some(bit) = found.filter(|it| it & number(&values[1]) != 0) else {
                    return Err(Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        format!("unrecognized privilege type: \"{given}\""),
                    ));
                };
                bits |= if option.is_some() { bit << OPTION_SHIFT } else { bit };
            }
            Ok(Datum::Int8(bits))
        })
    });

/// The number of a name as it is written, within an object (0: none); then what it names, and the numbers by name, each name after its
/// object's number. Errors: 42704, 42703, 3F000.
static NUMBER: Scalar = typed_entry("number by name", &[SqlType::Unknown; 4], SqlType::Int8, true, |call| {
    call.rows(true, |values| {
        let (name, within, word) = (text_of(&values[0])?, number(&values[1]), text_of(&values[2])?);
        let code = match word {
            "column" if within < oids::FIRST_USER => return Ok(Datum::Int8(0)),
            "column" => SqlState::UNDEFINED_COLUMN,
            "schema" => SqlState::UNDEFINED_SCHEMA,
            "database" => SqlState::INVALID_CATALOG_NAME,
            _ => SqlState::UNDEFINED_OBJECT,
        };
        let found =
            dictionary::get(&values[3], format!("{within} {name}").as_bytes()).and_then(<[u8]>::first_chunk);
        found
            .map(|it| Datum::Int8(i64::from_be_bytes(*it)))
            .ok_or_else(|| Error::new(code, format!("{word} \"{name}\" does not exist")))
    })
});

impl Binder<'_> {
    /// Errors: 42883, and those of the names in its arguments.
    pub(crate) fn privilege_call(&mut self, name: &Name, mut args: Vec<Located>, at: u32) -> Result<Expr> {
        self.record_catalog_read();
        let types: Vec<SqlType> = args.iter().map(|it| it.0.ty()).collect();
        let wrong = || no_function(&name.text, &types, at);
        let subject = Subject::of(&name.text).ok_or_else(wrong)?;
        let (wanted, at_wanted) = args.pop().ok_or_else(wrong)?;
        let column = if subject == Subject::Column { args.pop() } else { None };
        let object = args.pop().filter(|_| args.len() < 2).ok_or_else(wrong)?;
        let role = match args.pop() {
            Some(role) => self.numbered(Subject::Role, role)?,
            None => literal(oids::role(self.actor.user)),
        };
        let object = self.numbered(subject, object)?;
        let column = column.map_or(Ok(literal(0)), |it| self.column_number(&object, it))?;
        let wanted = self.coerce(wanted, SqlType::Text, CastContext::Implicit, at_wanted)?;
        let wanted = call(&BITS, vec![wanted, literal(subject.privileges().0.into())], SqlType::Int8);
        let (roles, grants) = self.catalog.memoized(subject, || {
            Ok((grouped(subject.roles(self.catalog))?, grouped(subject.grants(self.catalog))?))
        })?;
        Ok(call(&HOLDS, vec![role, object, column, wanted, roles, grants], SqlType::Bool))
    }

    /// An object that is given by its name or its number, as the number.
    fn numbered(&mut self, subject: Subject, (given, at): Located) -> Result<Expr> {
        let catalog = self.catalog;
        let (word, known): (_, Vec<(String, i64)>) = match subject {
            Subject::Other => return Ok(literal(SYSTEM)),
            _ if !is_text(&given) => return self.coerce_reg(given, Reg::Oid, at),
            Subject::Object(ObjectKind::Function) => return self.coerce_reg(given, Reg::Procedure, at),
            Subject::Object(ObjectKind::Type) => return self.coerce_reg(given, Reg::Type, at),
            Subject::Object(ObjectKind::Schema) => ("schema", system::known_names(catalog, Reg::Namespace)),
            Subject::Object(ObjectKind::Database) => {
                ("database", catalog.databases().map(|it| (it.1.to_owned(), oids::object(it.0))).collect())
            }
            Subject::Role => {
                ("role", [system::known_names(catalog, Reg::Role), vec![("public".to_owned(), 0)]].concat())
            }
            Subject::Object(_) | Subject::Column | Subject::AnyColumn => {
                return self.coerce_reg(given, Reg::Class, at);
            }
        };
        self.number_by_name(
            (given, at),
            literal(0),
            word,
            known.into_iter().map(|it| (format!("0 {}", it.0), it.1)).collect(),
        )
    }

    fn column_number(&mut self, relation: &Expr, (given, at): Located) -> Result<Expr> {
        if !is_text(&given) {
            return self.coerce(given, SqlType::Int8, CastContext::Implicit, at);
        }
        let mut known = Vec::new();
        for object in self.catalog.grantable_objects() {
            let columns = self.catalog.columns_of(&object).into_iter();
            known.extend(columns.map(|(ordinal, name)| {
                (
                    format!("{} {name}", oids::of(object.id)),
                    column_number(self.catalog, object.id, ordinal) as i64,
                )
            }));
        }
        self.number_by_name((given, at), relation.clone(), "column", known)
    }

    fn number_by_name(
        &mut self,
        (name, at): Located,
        within: Expr,
        word: &str,
        known: Vec<(String, i64)>,
    ) -> Result<Expr> {
        let numbers =
            dictionary::literal(known.into_iter().map(|(name, number)| (name, number.to_be_bytes())))?;
        let name = self.coerce(name, SqlType::Text, CastContext::Implicit, at)?;
        Ok(call(&NUMBER, vec![name, within, text(word), numbers], SqlType::Int8))
    }
}

impl Subject {
    fn of(function: &str) -> Option<Subject> {
        Some(match function.trim_start_matches("has_").trim_end_matches("_privilege") {
            "pg_has_role" => Subject::Role,
            "column" => Subject::Column,
            "any_column" => Subject::AnyColumn,
            "language" | "tablespace" | "server" | "foreign_data_wrapper" => Subject::Other,
            word => Subject::Object(ObjectKind::ALL.into_iter().find(|it| it.word() == word)?),
        })
    }

    fn privileges(self) -> Privileges {
        match self {
            Subject::Object(kind) => kind.grantable(),
            Subject::Column | Subject::AnyColumn => Privileges::OF_COLUMNS,
            Subject::Role => Privileges::USAGE | MEMBER | Privileges::SET,
            Subject::Other => Privileges::USAGE | MEMBER,
        }
    }

    fn roles(self, catalog: &Catalog) -> Vec<[i64; 2]> {
        let (access, mut rows) = (&catalog.access, Vec::new());
        for id in access.all_roles().map(|it| it.id) {
            let own = if self == Subject::Role { vec![id] } else { access.inherited(id) };
            let all = own.into_iter().map(oids::role).chain(access.is_superuser(id).then_some(SUPERUSERS));
            rows.extend(all.map(|it| [oids::role(id), it]));
        }
        rows
    }

    fn grants(self, catalog: &Catalog) -> Vec<[i64; 4]> {
        let access = &catalog.access;
        let public = bits(Privileges::SELECT | Privileges::USAGE | Privileges::EXECUTE, Privileges::NONE);
        let mut rows =
            vec![[SYSTEM, 0, SUPERUSERS, !0], [SYSTEM, 0, 0, public], [oids::AUTHID, 0, SUPERUSERS, !0]];
        let mut add =
            |object: i64, column: usize, acl: Option<&Acl>| {
                rows.push([object, column as i64, SUPERUSERS, !0]);
                let grants = acl.into_iter().flat_map(|it| &it.0);
                rows.extend(grants.map(|it| {
                    [object, column as i64, oids::role(it.grantee), bits(it.privileges, it.options)]
                }));
            };
        if self == Subject::Role {
            access.all_roles().for_each(|it| add(oids::role(it.id), 0, None));
            rows.extend(access.all_roles().flat_map(|it| memberships(catalog, it.id)));
            return rows;
        }
        // Indexes, on which nothing is granted, are among them.
        oids::relations(catalog).into_keys().for_each(|number| add(number, 0, None));
        for object in catalog.grantable_objects() {
            let number = oids::object(object.id);
            add(number, 0, Some(&access.effective_acl(object.id, object.kind)));
            if self == Subject::Object(ObjectKind::Type) {
                let open = Acl::initial(ObjectKind::Type, access.of(object.id).owner);
                if object.kind == ObjectKind::Table {
                    add(oids::row_type(object.id), 0, Some(&open));
                }
                add(oids::array_type(object.id), 0, Some(&open));
            } else if matches!(self, Subject::Column | Subject::AnyColumn) {
                for (ordinal, _) in catalog.columns_of(&object) {
                    add(
                        number,
                        if self == Subject::Column { column_number(catalog, object.id, ordinal) } else { 0 },
                        access.of(object.id).columns.get(&ordinal),
                    );
                }
            }
        }
        rows
    }
}

/// `attnum` of a column of a table or a view.
fn column_number(catalog: &Catalog, relation: u32, ordinal: usize) -> usize {
    catalog.table_by_id(relation).map_or(ordinal + 1, |table| table.column_number(ordinal))
}

/// What a role is to each of its groups, as grants on those.
fn memberships(catalog: &Catalog, role: RoleId) -> impl Iterator<Item = [i64; 4]> {
    let access = &catalog.access;
    let (groups, is_superuser) = (access.groups(role), access.is_superuser(role));
    let inherited = std::collections::BTreeSet::from_iter(access.inherited(role));
    let settable = std::collections::BTreeSet::from_iter(access.settable(role));
    let all = groups.iter().filter_map(|id| access.role(*id)).flat_map(|it| &it.memberships);
    let administered: std::collections::BTreeSet<RoleId> =
        all.filter(|it| it.options.is_admin).map(|it| it.group).collect();
    groups.into_iter().map(move |group| {
        let given = |privileges, groups: &std::collections::BTreeSet<RoleId>| {
            if is_superuser || groups.contains(&group) { privileges } else { Privileges::NONE }
        };
        let held = MEMBER | given(Privileges::USAGE, &inherited) | given(Privileges::SET, &settable);
        let options = given(Subject::Role.privileges(), &administered);
        [oids::role(group), 0, oids::role(role), bits(held, options)]
    })
}

fn bits(privileges: Privileges, options: Privileges) -> i64 {
    i64::from(privileges.0) | i64::from(options.0) << OPTION_SHIFT
}

/// Rows by their first numbers.
fn grouped<const N: usize>(mut rows: Vec<[i64; N]>) -> Result<Expr> {
    rows.sort();
    let bytes = |rows: &[[i64; N]]| rows.iter().flatten().flat_map(|it| it.to_be_bytes()).collect::<Vec<_>>();
    dictionary::literal(
        rows.chunk_by(|a, b| a[0] == b[0]).map(|rows| (rows[0][0].to_be_bytes(), bytes(rows))),
    )
}

/// Those of them that begin with `key`.
fn rows_of<const N: usize>(rows: &Datum, key: i64) -> Vec<[i64; N]> {
    let (numbers, _) = dictionary::get(rows, &key.to_be_bytes()).unwrap_or_default().as_chunks::<8>();
    numbers.as_chunks::<N>().0.iter().map(|row| row.map(i64::from_be_bytes)).collect()
}

fn number(value: &Datum) -> i64 {
    if let Datum::Int8(number) = value { *number } else { 0 }
}

fn is_text(expr: &Expr) -> bool {
    matches!(expr.ty().base(), SqlType::Unknown | SqlType::Text | SqlType::Name)
}

fn literal(number: i64) -> Expr {
    Expr::Literal { value: Datum::Int8(number), ty: SqlType::Int8 }
}

fn call(function: &'static Scalar, args: Vec<Expr>, ty: SqlType) -> Expr {
    Expr::Call { function, args, ty, position: 0 }
}
