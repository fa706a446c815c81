//! Who may come in from where, and how they prove who they are: lines as in `pg_hba.conf`.
//!
//! ```text
//! local   DATABASES USERS         METHOD
//! host    DATABASES USERS NETWORK METHOD
//! hostssl DATABASES USERS NETWORK METHOD [clientcert=verify-full]
//! ```

use crate::platform::Peer;
use ipnet::IpNet;
use serde::Deserialize;

/// One line.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Rule {
    way: Way,
    databases: String,
    users: String,
    pub(crate) method: Method,
    /// The client must show a certificate with the role's name.
    pub(crate) needs_certificate: bool,
}

#[derive(Clone, Debug)]
enum Way {
    Local,
    Host { network: Option<IpNet>, needs_tls: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Scram,
    /// The system user must have the role's name.
    Peer,
    /// A token in place of the password.
    Token,
    /// The client certificate alone.
    Certificate,
    Trust,
    Reject,
}

impl Method {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Method::Scram => "scram-sha-256",
            Method::Peer => "peer",
            Method::Token => "token",
            Method::Certificate => "cert",
            Method::Trust => "trust",
            Method::Reject => "reject",
        }
    }
}

/// Who asks for what.
#[derive(Clone, Copy)]
pub(crate) struct Visitor<'a> {
    pub(crate) peer: &'a Peer,
    pub(crate) has_tls: bool,
    pub(crate) database: &'a str,
    pub(crate) user: &'a str,
}

impl Rule {
    /// Passwords for all.
    pub(crate) fn defaults() -> Vec<Rule> {
        let rule = |way| Rule {
            way,
            databases: "all".into(),
            users: "all".into(),
            method: Method::Scram,
            needs_certificate: false,
        };
        vec![rule(Way::Local), rule(Way::Host { network: None, needs_tls: false })]
    }

    pub(crate) fn fits(&self, visitor: Visitor<'_>) -> bool {
        let is_this_way = match (&self.way, visitor.peer) {
            (Way::Local, Peer::Owner | Peer::Local(_)) => true,
            (Way::Host { network, needs_tls }, Peer::Remote(address, _)) => {
                (visitor.has_tls || !needs_tls)
                    && network.is_none_or(|it| it.contains(&address.ip().to_canonical()))
            }
            _ => false,
        };
        let has = |list: &str, name| list.split(',').any(|it| it == "all" || it == name);
        is_this_way && has(&self.databases, visitor.database) && has(&self.users, visitor.user)
    }
}

impl TryFrom<String> for Rule {
    type Error = String;

    fn try_from(line: String) -> Result<Rule, String> {
        let mut words = Vec::from_iter(line.split_whitespace());
        let has_option = words.pop_if(|it| *it == "clientcert=verify-full").is_some();
        let (way, databases, users, method) = match words[..] {
            ["local", databases, users, method] => (Way::Local, databases, users, method),
            [kind @ ("host" | "hostssl"), databases, users, network, method] => {
                let parsed = (network != "all").then(|| network.parse()).transpose();
                let network = parsed.map_err(|_| format!("\"{network}\" is no network like 10.0.0.0/8"))?;
                (Way::Host { network, needs_tls: kind == "hostssl" }, databases, users, method)
            }
            _ => {
                return Err(
                    "a rule is `local DATABASES USERS METHOD` or `host[ssl] DATABASES USERS NETWORK METHOD`"
                        .into(),
                );
            }
        };
        // Taken for plain names, these would make a rule that rejects fit nobody.
        let is_special =
            |name: &&str| name.starts_with(['+', '@', '/', '"']) || matches!(*name, "sameuser" | "samerole");
        if let Some(name) = databases.split(',').chain(users.split(',')).find(is_special) {
            return Err(format!("a rule takes plain names and `all`, not {name}"));
        }
        let method = match (method, &way) {
            (_, Way::Local | Way::Host { needs_tls: false, .. }) if has_option || method == "cert" => {
                return Err("client certificates are for hostssl rules".into());
            }
            ("token", Way::Host { needs_tls: false, .. }) => {
                return Err("a token is sent in clear, so its rule must be hostssl or local".into());
            }
            ("token", _) => Method::Token,
            ("cert", _) => Method::Certificate,
            ("scram-sha-256", _) => Method::Scram,
            ("reject", _) => Method::Reject,
            ("peer", Way::Local) => Method::Peer,
            ("trust", _) => return Err("no rule can trust: the flag --trust does, on loopback".into()),
            _ => {
                return Err(format!(
                    "\"{method}\" is no method here: scram-sha-256, token, cert, reject, or for local rules peer"
                ));
            }
        };
        Ok(Rule {
            way,
            databases: databases.to_owned(),
            users: users.to_owned(),
            method,
            needs_certificate: has_option || method == Method::Certificate,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_fits_by_all_its_parts() {
        let rule = Rule::try_from("hostssl shop,mail ann 10.0.0.0/8 scram-sha-256".to_owned()).unwrap();
        let from = |address: &str| Peer::Remote(address.parse().unwrap(), "127.0.0.1:5432".parse().unwrap());
        let ann = Visitor { peer: &from("10.1.2.3:9"), has_tls: true, database: "mail", user: "ann" };
        assert!(rule.fits(ann));
        assert!(rule.fits(Visitor { peer: &from("[::ffff:10.1.2.3]:9"), ..ann }));
        assert!(!rule.fits(Visitor { peer: &from("11.1.2.3:9"), ..ann }));
        assert!(!rule.fits(Visitor { peer: &Peer::Local(None), ..ann }));
        assert!(!rule.fits(Visitor { has_tls: false, ..ann }));
        assert!(!rule.fits(Visitor { database: "sho", ..ann }));
        assert!(!rule.fits(Visitor { user: "all", ..ann }));
    }
}
