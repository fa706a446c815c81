//! A network of the run's own: a namespace for each node, joined by a bridge in one more, in which the run itself is. Nothing of it is
//! seen from outside, and it ends with its processes.

use std::io;
use std::process::{Child, Command, Stdio};

/// Set in the process that is inside.
const INSIDE: &str = "ORRERY_CHAOS_IN_NAMESPACE";

/// What keeps a node's namespace alive: a process that waits for the end of its input, so for ours.
pub(super) struct Namespace {
    holder: Child,
    pub(super) host: String,
}

/// Runs this program again in namespaces of its own, and gives whether it succeeded; `None` in that program. Errors: where this system
/// or this user cannot.
pub(super) fn run_inside() -> io::Result<Option<bool>> {
    if std::env::var_os(INSIDE).is_some() {
        return Ok(None);
    }
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "--mount"]);
        command
    };
    run(unshare().args([
        "sh",
        "-c",
        "ip link add name a0 type veth && ip link add name b0 type bridge && nft add table inet t",
    ]))?;
    let status = unshare()
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(INSIDE, "1")
        .status()?;
    Ok(Some(status.success()))
}

/// Nodes are numbered from 1.
pub(super) fn make(count: usize) -> io::Result<Vec<Namespace>> {
    run(Command::new("sh").args(["-c", "ip link add name hub type bridge && ip link set hub up"]))?;
    let one = |number: usize| {
        let mut holder = Command::new("unshare");
        holder.args(["--net", "sh", "-c", "echo; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut namespace = Namespace { holder: holder.spawn()?, host: format!("10.99.0.{number}") };
        // Once it has spoken, the namespace is there.
        io::Read::read_exact(namespace.holder.stdout.as_mut().expect("it is a pipe"), &mut [0])?;
        let (id, host) = (namespace.holder.id(), &namespace.host);
        let wire = format!(
            "ip link add name n{number} type veth peer name eth0 netns {id} && ip link set n{number} master hub up"
        );
        run(Command::new("sh").args(["-c", &wire]))?;
        namespace
            .shell(&format!("ip address add {host}/24 dev eth0 && ip link set eth0 up"))
            .map(|()| namespace)
    };
    (1..=count).map(one).collect()
}

impl Namespace {
    /// For a program that is to run in it.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.holder.id().to_string()]);
        command
    }

    /// Drops what comes from these hosts, and no more what was dropped before.
    pub(super) fn deafen(&self, to: &[&str]) -> io::Result<()> {
        let rules: String = to.iter().map(|host| format!("ip saddr {host} drop;")).collect();
        self.shell(&format!("nft 'flush ruleset; table inet cuts {{ chain cuts {{ type filter hook input priority 0; {rules} }}; }}'"))
    }

    fn shell(&self, script: &str) -> io::Result<()> {
        run(self.command().args(["sh", "-c", script]))
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        drop(self.holder.wait());
    }
}

pub(super) fn run(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    match output.status.success() {
        true => Ok(()),
        false => {
            Err(io::Error::other(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim())))
        }
    }
}
