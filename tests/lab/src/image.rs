//! The root image: a small Debian with everything a node needs, made once by mmdebstrap and kept.

use std::collections::hash_map::DefaultHasher;
use std::fs;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::ValueEnum;

use crate::error::{Doing, Error, Result, unexpected};
use crate::lock::Lock;
use crate::{package, paths, plan, run};

const PACKAGES: &[&str] = &[
    "ansible-core",
    "barman",
    "barman-cli",
    "booth",
    "booth-pacemaker",
    "corosync",
    "corosync-qdevice",
    "corosync-qnetd",
    "crmsh",
    "csync2",
    "e2fsprogs",
    "etcd-server",
    "gawk",
    "haproxy",
    "iproute2",
    "iputils-arping",
    "libxml2-utils",
    "logrotate",
    "openssh-server",
    "pacemaker",
    "pacemaker-cli-utils",
    "patroni",
    "pcs",
    "pgbackrest",
    "pgbouncer",
    "postgresql",
    "postgresql-contrib",
    "procps",
    "prometheus",
    "python3-etcd",
    "python3-pexpect",
    "repmgr",
    "resource-agents",
    "resource-agents-paf",
    "rsync",
    "sbd",
    "sudo",
    "systemd",
    "systemd-sysv",
    "xinetd",
];
/// The drivers, their pools, a newer HAProxy, and a PgBouncer that keeps prepared statements.
const APPLICATIONS: &[&str] = &[
    "default-jdk-headless",
    "haproxy",
    "iproute2",
    "libhikaricp-java",
    "libpostgresql-jdbc-java",
    "libslf4j-java",
    "node-pg",
    "nodejs",
    "pgbouncer",
    "procps",
    "python3-psycopg",
    "python3-psycopg-pool",
];
const SUITE_OF_APPLICATIONS: &str = "trixie";
/// Java's packages link their manual pages, which the image leaves out.
const ROOM_FOR_LINKS: &str = "--essential-hook=mkdir -p \"$1/usr/share/man/man1\"";
/// The nodes' data directories are made by the lab, not by the package.
const NO_MAIN_CLUSTER: &str = "mkdir -p \"$1/etc/postgresql-common/createcluster.d\"; \
     echo 'create_main_cluster = false' > \"$1/etc/postgresql-common/createcluster.d/lab.conf\"";
/// Debian's unstable suite has neither updates nor an archive for security. It gets the next PostgreSQL as well.
const UNSTABLE: &str = "sid";
const NEXT_POSTGRESQL: &str =
    "--chrooted-customize-hook=apt-get install --yes --no-install-recommends -t experimental postgresql-19";
/// Its package conflicts with that of a full node.
const REMOTE_DAEMON: &str = "--customize-hook=cd \"$1/tmp\" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get download pacemaker-remote && \
     dpkg-deb --fsys-tarfile pacemaker-remote_*.deb | tar -xC .. ./usr/sbin/pacemaker-remoted";
/// The package makes Corosync start it. It may start only through `stand-ins/sbd`, which the nodes that need it get.
const HIDDEN_SBD: &str = "--customize-hook=cd \"$1\" && rm -rf etc/systemd/system/*.requires/sbd* etc/rc?.d/*sbd && \
     mkdir -p usr/libexec/lab && mv usr/sbin/sbd usr/libexec/lab/";
/// Its package depends on the libraries of all clouds, and is split up from Debian 13 on.
const FENCE_SBD: &str = "--customize-hook=cd \"$1/tmp\" && export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG && \
     { apt-get download fence-agents-sbd fence-agents-common || apt-get download fence-agents; } && \
     for deb in fence-agents*.deb; do dpkg-deb --extract $deb agents; done && \
     cp -r agents/usr/share/fence ../usr/share/ && cp agents/usr/sbin/fence_sbd ../usr/sbin/";
/// Another distribution's apt does not trust these keys by itself.
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
const STAMP: &str = ".lab-image";
const QUERY_LIMIT: Duration = Duration::from_secs(30);
const REMOVE_LIMIT: Duration = Duration::from_secs(120);

/// Which image a sandbox has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Root {
    Nodes,
    Applications,
}

impl Root {
    /// As `lab sandbox` takes it.
    pub(crate) fn option(self) -> &'static str {
        match self {
            Root::Nodes => "--root=nodes",
            Root::Applications => "--root=applications",
        }
    }
}

/// Makes the nodes' image unless a complete one is there.
pub(crate) fn ensure(suite: &str) -> Result<()> {
    let mut hooks = vec![REMOTE_DAEMON, HIDDEN_SBD, FENCE_SBD];
    hooks.extend((suite == UNSTABLE).then_some(NEXT_POSTGRESQL));
    ensure_named(suite, suite, PACKAGES, &hooks).map(drop)
}

/// The same for the applications' machines.
pub(crate) fn of_applications() -> Result<PathBuf> {
    ensure_named("applications", SUITE_OF_APPLICATIONS, APPLICATIONS, &[ROOM_FOR_LINKS])
}

fn ensure_named(name: &str, suite: &str, packages: &[&str], hooks: &[&str]) -> Result<PathBuf> {
    let _lock = Lock::wait_for(&format!("image-{name}"))?;
    let image = paths::image(name);
    let stamp = stamp(suite, packages);
    if fs::read_to_string(image.join(STAMP)).is_ok_and(|there| there == stamp) {
        return Ok(image);
    }
    remove(&image)?;
    build(suite, &image, packages, hooks)?;
    fs::write(image.join(STAMP), stamp).doing(|| format!("stamp {}", image.display()))?;
    Ok(image)
}

fn stamp(suite: &str, packages: &[&str]) -> String {
    let mut hasher = DefaultHasher::new();
    (suite, packages, NO_MAIN_CLUSTER).hash(&mut hasher);
    format!("{:016x}\n", hasher.finish())
}

fn build(suite: &str, image: &Path, packages: &[&str], hooks: &[&str]) -> Result<()> {
    println!("making the root image {} (once, about a minute) ...", image.display());
    let sources = sources(suite)?;
    let log = paths::lab().join("image.log");
    let log_file = fs::File::create(&log).doing(|| format!("write {}", log.display()))?;
    let log_too = log_file.try_clone().doing(|| format!("write {}", log.display()))?;
    let mut command = Command::new("mmdebstrap");
    command
        .args(["--mode=root", "--variant=minbase", "--aptopt=Acquire::Languages \"none\""])
        .args(proxy_options()?.iter().map(|option| format!("--aptopt={option}")))
        .args(["man", "doc", "locale"].map(|dir| format!("--dpkgopt=path-exclude=/usr/share/{dir}/*")))
        .arg(format!("--dpkgopt=path-include=/usr/share/doc/{}*", package::NAME))
        .arg("--dpkgopt=force-unsafe-io")
        .args(hooks)
        .arg(format!("--include={}", packages.join(",")))
        .arg(format!("--essential-hook={NO_MAIN_CLUSTER}"))
        .arg(suite)
        .arg(image)
        .arg("-")
        .stdin(Stdio::piped())
        .stdout(log_file)
        .stderr(log_too);
    let mut child = command.spawn().map_err(|error| {
        Error::Missing(format!("mmdebstrap cannot be started ({error}): `make lab-deps` installs it"))
    })?;
    if let Some(mut stdin) = child.stdin.take() {
        use std::io::Write;
        stdin.write_all(sources.as_bytes()).doing(|| "give mmdebstrap its sources".to_owned())?;
    }
    let status = child.wait().doing(|| "wait for mmdebstrap".to_owned())?;
    match status.success() {
        true => Ok(()),
        false => unexpected(format!("mmdebstrap ended with {status}; see {}", log.display())),
    }
}

/// apt's sources for that suite: the mirror that LAB_MIRROR names, or else this machine's own.
pub(crate) fn sources(suite: &str) -> Result<String> {
    match std::env::var("LAB_MIRROR") {
        Ok(mirror) if !mirror.is_empty() => sources_at(&mirror, suite),
        _ => own_sources(suite),
    }
}

fn sources_at(mirror: &str, suite: &str) -> Result<String> {
    if !mirror.contains("://") || mirror.contains(char::is_whitespace) {
        return unexpected(format!("LAB_MIRROR is '{mirror}'; give the URL of a Debian mirror, above its dists/"));
    }
    if suite == UNSTABLE {
        let line = |suite| format!("deb [signed-by={KEYRING} check-valid-until=no] {mirror} {suite} main\n");
        return Ok(line(suite) + &line("experimental"));
    }
    Ok(format!("deb [signed-by={KEYRING}] {mirror} {suite} main\n"))
}

/// Where this machine's own apt fetches Debian from, its third-party archives left out.
fn own_sources(suite: &str) -> Result<String> {
    let own = plan::own_suite()?.unwrap_or_else(|| suite.to_owned());
    let format = "$(ORIGIN) $(REPO_URI) $(RELEASE) $(COMPONENT)";
    let mut ask = Command::new("apt-get");
    ask.args(["indextargets", "--format", format, "Created-By: Packages"]);
    let targets = run::check(&mut ask, QUERY_LIMIT)?;
    let mut lines: Vec<String> = targets
        .lines()
        .filter_map(|line| {
            let fields: Vec<_> = line.split(' ').collect();
            match fields[..] {
                // Their release files expire within a week, which a mirror may lag.
                ["Debian", uri, release, "main"] if suite == UNSTABLE => (release == own).then(|| {
                    [suite, "experimental"].map(|it| format!("deb [check-valid-until=no] {uri} {it} main")).join("\n")
                }),
                ["Debian", uri, release, "main"] => Some(format!("deb {uri} {} main", release.replace(&own, suite))),
                _ => None,
            }
        })
        .collect();
    lines.dedup();
    match lines.is_empty() {
        false => Ok(lines.join("\n") + "\n"),
        true => Err(Error::Missing(
            "apt knows no archive of Debian: run `apt-get update`, or set LAB_MIRROR to the URL of one".to_owned(),
        )),
    }
}

/// The way through a proxy that this machine's apt has been told.
fn proxy_options() -> Result<Vec<String>> {
    let dump = run::check(Command::new("apt-config").arg("dump"), QUERY_LIMIT)?;
    let wanted = |line: &&str| line.starts_with("Acquire::http") && line.contains("Proxy");
    Ok(dump.lines().filter(wanted).map(|line| line.trim_end_matches(';').to_owned()).collect())
}

fn remove(image: &Path) -> Result<()> {
    if !image.exists() {
        return Ok(());
    }
    let mut remove = Command::new("rm");
    remove.args(["--recursive", "--force", "--one-file-system"]).arg(image);
    run::check(&mut remove, REMOVE_LIMIT).map(drop)
}
