//! How this machine's systemd and SBD are set up. All files that are opened here are root's.

use std::fs;
use std::path::{Path, PathBuf};

use crate::parameters::Parameters;
use crate::policy::doctor::facts::{Known, Systemd};
use crate::policy::overview::definition::Pairs;
use crate::sys::{Deadline, Program, read_text};

/// Where `systemctl enable` and `mask` put their links.
const UNITS: &str = "/etc/systemd/system";

const PROPERTIES: &str = "--property=MemoryMax,MemoryHigh,MemoryLimit,OOMPolicy";

pub(super) fn systemd(parameters: &Parameters, version: Option<u32>, deadline: Deadline) -> Known<Systemd> {
    // As sd_booted(3) decides it.
    if !Path::new("/run/systemd/system").is_dir() {
        return Err("systemd does not run here".to_owned());
    }
    let units = entries(Path::new(UNITS));
    let wanted = units.iter().filter(|path| name(path).ends_with(".wants")).flat_map(|path| entries(path));
    let masked = units.iter().filter(|path| fs::read_link(path).is_ok_and(|target| target == Path::new("/dev/null")));
    let shown = Program::new("systemctl").args(["show", PROPERTIES, "pacemaker.service"]).run(deadline);
    Ok(Systemd {
        instance_unit: debian_unit(parameters),
        version,
        enabled: wanted.map(|path| name(&path)).collect(),
        masked: masked.map(|path| name(path)).collect(),
        created: created_at_boot(),
        pacemaker: shown.map(|text| variables(&text)).map_err(|error| error.to_string()),
    })
}

/// `postgresql@15-main.service` for an instance that is configured in `/etc/postgresql/15/main`.
fn debian_unit(parameters: &Parameters) -> Option<String> {
    let paths = format!("{} {}", parameters.start_opts, parameters.pgdata.display());
    let mut parts = paths.split_once("/etc/postgresql/")?.1.split(['/', ' ']);
    Some(format!("postgresql@{}-{}.service", parts.next()?.parse::<u32>().ok()?, parts.next()?))
}

/// A file in `/etc` hides the one of the same name in `/usr`.
fn created_at_boot() -> Vec<String> {
    let files =
        ["/usr/lib", "/usr/local/lib", "/etc"].iter().flat_map(|top| entries(&Path::new(top).join("tmpfiles.d")));
    let files = files.filter(|path| name(path).ends_with(".conf"));
    let texts: Pairs = files.map(|path| (name(&path), read_text(&path).unwrap_or_default())).collect();
    let lines =
        texts.values().flat_map(|text| text.lines()).filter(|line| line.trim_start().starts_with(['d', 'D', 'L']));
    lines.filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned).collect()
}

pub(super) fn sbd() -> Known<Pairs> {
    let text = read_text("/etc/sysconfig/sbd").or_else(|_| read_text("/etc/default/sbd"));
    text.map(|text| variables(&text)).map_err(|error| format!("cannot read SBD's configuration: {error}"))
}

/// Lines like `NAME="value"`.
fn variables(text: &str) -> Pairs {
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.trim_matches(['"', '\'']).to_owned())).collect()
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debians_unit_is_known_by_where_the_configuration_is() {
        for (name, value, unit) in [
            (
                "start_opts",
                "-c config_file=/etc/postgresql/15/main/postgresql.conf",
                Some("postgresql@15-main.service"),
            ),
            ("pgdata", "/etc/postgresql/17/shop", Some("postgresql@17-shop.service")),
            ("start_opts", "-c hba_file=/etc/postgresql/pg_hba.conf", None),
            ("pgdata", "/var/lib/pgsql/data", None),
        ] {
            assert_eq!(debian_unit(&Parameters::read(|it| (it == name).then_some(value))).as_deref(), unit);
        }
    }

    #[test]
    fn a_variable_may_be_quoted_and_a_comment_sets_none() {
        let found = variables("SBD_WATCHDOG_TIMEOUT=\"15\"\n#SBD_DEVICE=/dev/sdb\n");
        assert_eq!((found["SBD_WATCHDOG_TIMEOUT"].as_str(), found.get("SBD_DEVICE")), ("15", None));
    }
}
