//! The kinds of archive. Each command runs through `stand-ins/recorded`.

use std::path::Path;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// What all nodes have, on disk: the place for archived WAL.
pub(crate) const ARCHIVE: &str = "/var/lib/archive";

/// Below that, the second of two repositories.
pub(crate) const SECOND: &str = "second";

/// While the archive has this file, every sender is slow, and the second of two repositories fails.
pub(crate) const LAGS: &str = "lags";

/// While the archive has this file, `restore_command` reads the second of two repositories instead of the first.
pub(crate) const ONLY_SECOND: &str = "only-second";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Repository {
    /// Accepts a file again if it is the same one, as PostgreSQL's manual demands with `archive_mode=always`.
    #[default]
    Plain,
    Slow,
    /// Refuses a file that it has.
    Refusing,
    /// Refuses it too, and a sender that is killed leaves half a file.
    Compressing,
    /// Two, of which the second fails at times.
    Two,
    Pgbackrest,
    PgbackrestAsync,
}

impl Repository {
    pub(crate) fn is_pgbackrest(self) -> bool {
        matches!(self, Self::Pgbackrest | Self::PgbackrestAsync)
    }

    pub(super) fn archive_command(self) -> String {
        let refusing = |to: &str| format!("test ! -e {to}/%f && cp %p {to}/%f.part-$$ && mv {to}/%f.part-$$ {to}/%f");
        let plain = |to: &str| format!("{{ cmp --silent %p {to}/%f || {{ {}; }}; }}", refusing(to));
        let second = format!("{ARCHIVE}/{SECOND}");
        let line = match self {
            Self::Plain => plain(ARCHIVE),
            Self::Slow => format!("sleep 0.25; {}", plain(ARCHIVE)),
            Self::Refusing => refusing(ARCHIVE),
            Self::Compressing => format!("test ! -e {ARCHIVE}/%f.gz && gzip -1 <%p >{ARCHIVE}/%f.gz"),
            Self::Two => {
                format!("{} && test ! -e {ARCHIVE}/{LAGS} && mkdir -p {second} && {}", plain(ARCHIVE), plain(&second))
            }
            Self::Pgbackrest | Self::PgbackrestAsync => return "pgbackrest --stanza=main archive-push %p".to_owned(),
        };
        format!("recorded %p \"{line}\"")
    }

    pub(super) fn restore_command(self) -> String {
        match self {
            Self::Plain | Self::Slow | Self::Refusing => format!("cp {ARCHIVE}/%f %p"),
            Self::Compressing => format!("gunzip <{ARCHIVE}/%f.gz >%p"),
            Self::Two => format!("cp {ARCHIVE}/$(test -e {ARCHIVE}/{ONLY_SECOND} && echo {SECOND}/)%f %p"),
            Self::Pgbackrest | Self::PgbackrestAsync => "pgbackrest --stanza=main archive-get %f %p".to_owned(),
        }
    }

    pub(crate) fn pgbackrest_conf(self, data: &Path) -> String {
        let is_async = if self == Self::PgbackrestAsync { "y" } else { "n" };
        format!(
            "[global]\nrepo1-path={ARCHIVE}/pgbackrest\ncompress-type=lz4\narchive-async={is_async}\n[main]\npg1-path={}\n",
            data.display()
        )
    }
}
