//! Until when a certificate's file is valid, and whether the server could load it. `openssl` reads it, as the system
//! user, and only after it has changed.

use std::fs::{self, File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::io::read_up_to;
use super::{as_owner, settings};
use crate::instance::Instance;
use crate::policy::loaded_certificate::Examined;
use crate::policy::settings::Settings;
use crate::sys::{Deadline, Program, now};
use crate::types::{Moment, stable_hash};

/// What the file system tells of a certificate and its key.
#[derive(Debug, Default)]
struct Look {
    /// Changes whenever either file does.
    stamp: String,
    changed_ms: u64,
    has_certificate: bool,
    has_bad_key: bool,
}

/// What is in the certificate's file, and when it or the key last changed, in milliseconds since the Unix epoch. `None`
/// if that cannot be found out, as without `openssl`.
pub fn examine(
    instance: &Instance,
    certificate: &Path,
    key: Option<&Path>,
    known: Option<&Examined>,
    deadline: Deadline,
) -> Option<(Examined, u64)> {
    let paths: (PathBuf, Option<PathBuf>) = (certificate.into(), key.map(PathBuf::from));
    let look = as_owner::run(instance, move || Ok(look_at(&paths.0, paths.1.as_deref())), deadline).ok()?;
    let stamp = stable_hash(&look.stamp);
    if let Some(known) = known.filter(|known| known.stamp == stamp) {
        return Some((known.clone(), look.changed_ms));
    }
    let mut examined = Examined { stamp, has_bad_key: look.has_bad_key, ..Examined::default() };
    if !look.has_certificate {
        return Some((examined, look.changed_ms));
    }
    let openssl = Program::new("openssl").owned_by(&instance.owner().ok()?);
    let x509 = openssl.clone().args(["x509", "-noout", "-enddate", "-fingerprint", "-pubkey", "-in"]).arg(certificate);
    let printed = x509.output(deadline).ok()?.stdout;
    examined.identity = stable_hash(&printed);
    examined.ends = end_in(&printed).map(|moment| moment.0);
    if let (Some(key), false) = (key, look.has_bad_key) {
        let pkey = openssl.args(["pkey", "-pubout", "-passin", "pass:", "-in"]).arg(key);
        let public = pkey.output(deadline).ok()?;
        examined.has_bad_key = if public.status.success() {
            !printed.contains(public.stdout.trim())
        } else {
            !has_passphrase(instance, key, deadline)?
        };
    }
    Some((examined, look.changed_ms))
}

const NAMES: [&str; 4] = ["ssl", "ssl_cert_file", "ssl_key_file", "ssl_ca_file"];

/// Why a certificate is not known to be usable.
#[derive(Debug, thiserror::Error)]
pub enum Doubt {
    #[error("{0}")]
    Unusable(String),
    #[error("{0}")]
    Unexamined(String),
}

/// Why the server's certificates would keep it from starting. A reload passes over that. What cannot be examined is no
/// fault, since `openssl` is optional.
pub fn fault_at_start(instance: &Instance, deadline: Deadline) -> Option<String> {
    let configured = settings::read(instance, &NAMES, deadline).ok()?;
    match check_configured(instance, &configured, deadline) {
        Err(Doubt::Unusable(why)) => Some(why),
        Ok(_) | Err(Doubt::Unexamined(_)) => None,
    }
}

/// Returns the server's key, if it has TLS.
pub fn check_configured(
    instance: &Instance,
    configured: &Settings,
    deadline: Deadline,
) -> Result<Option<PathBuf>, Doubt> {
    let value = |name| configured.get(name).map_or("", String::as_str);
    if value("ssl") != "on" {
        return Ok(None);
    }
    // Relative paths begin at the data directory.
    let path = |name| instance.data_directory().join(value(name));
    let key = path("ssl_key_file");
    let own = check(instance, &path("ssl_cert_file"), Some(&key), deadline);
    if !value("ssl_ca_file").is_empty() && !matches!(own, Err(Doubt::Unusable(_))) {
        check(instance, &path("ssl_ca_file"), None, deadline)?;
    }
    own.map(|()| Some(key))
}

/// Fails with the cause if the server could not load these files.
fn check(instance: &Instance, certificate: &Path, key: Option<&Path>, deadline: Deadline) -> Result<(), Doubt> {
    let user = instance.owner().map_err(|error| Doubt::Unexamined(error.to_string()))?.name().to_owned();
    let unusable = |path: &Path, is_key: bool| {
        let (named, user) = (path.to_owned(), user.clone());
        let look = move || {
            Ok(match readable(&named) {
                None => Some(format!("is missing, or {user} cannot read it")),
                Some(found) if is_key && !is_private(&found) => {
                    Some(format!("is not private; it needs owner {user} and mode 0600, or root and 0640"))
                }
                Some(_) => None,
            })
        };
        match as_owner::run(instance, look, deadline) {
            Ok(None) => Ok(()),
            Ok(Some(why)) => Err(Doubt::Unusable(format!("{} {why}", path.display()))),
            Err(error) => Err(Doubt::Unexamined(format!("{} is unknown: {error}", path.display()))),
        }
    };
    unusable(certificate, false)?;
    key.map_or(Ok(()), |key| unusable(key, true))?;
    let shown = certificate.display();
    let Some((examined, _)) = examine(instance, certificate, key, None, deadline) else {
        let why = format!("openssl has not examined {shown}; install it if it is missing, and try again");
        return Err(Doubt::Unexamined(why));
    };
    if examined.ends.is_none() {
        return Err(Doubt::Unusable(format!("{shown} has no certificate in PEM format")));
    }
    match key {
        Some(key) if examined.has_bad_key => {
            Err(Doubt::Unusable(format!("{} is not the key of {shown}", key.display())))
        }
        _ => Ok(()),
    }
}

/// Such a key cannot be compared with its certificate.
pub fn has_passphrase(instance: &Instance, key: &Path, deadline: Deadline) -> Option<bool> {
    let key = key.to_owned();
    as_owner::run(instance, move || Ok(read_up_to(&key.canonicalize()?, 1 << 16)?.contains("ENCRYPTED")), deadline).ok()
}

fn look_at(certificate: &Path, key: Option<&Path>) -> Look {
    let mut look = Look::default();
    let now_ms = u64::try_from(now().as_millis()).unwrap_or(u64::MAX);
    for path in [Some(certificate), key].into_iter().flatten() {
        look.stamp += &path.to_string_lossy();
        // A renewal may replace the link or its target. `cp -p` and `mv` keep the time of the last modification, but
        // not that of the last change.
        for found in [fs::symlink_metadata(path), fs::metadata(path)].into_iter().flatten() {
            look.stamp += &format!(" {} {}.{} {}", found.ino(), found.ctime(), found.ctime_nsec(), found.len());
            let changed_ms = u64::try_from(found.ctime() * 1000 + found.ctime_nsec() / 1_000_000).unwrap_or(0);
            // After the clock was set back, no reload would be late enough.
            if changed_ms <= now_ms + 1000 {
                look.changed_ms = look.changed_ms.max(changed_ms);
            }
        }
    }
    look.has_certificate = readable(certificate).is_some();
    look.has_bad_key = key.is_some_and(|key| !readable(key).is_some_and(|found| is_private(&found)));
    look
}

/// Opening a pipe would block.
fn readable(path: &Path) -> Option<Metadata> {
    fs::metadata(path).ok().filter(|found| found.is_file() && File::open(path).is_ok())
}

/// `check_ssl_key_file_permissions` in be-secure-common.c.
fn is_private(key: &Metadata) -> bool {
    if key.uid() == 0 {
        key.mode() & 0o037 == 0
    } else {
        key.uid() == nix::unistd::geteuid().as_raw() && key.mode() & 0o077 == 0
    }
}

/// Reads `notAfter=Jan  2 03:04:05 2036 GMT`. OpenSSL 1.1 has no other format.
fn end_in(printed: &str) -> Option<Moment> {
    let line = printed.lines().find_map(|line| line.strip_prefix("notAfter="))?;
    Moment::in_format("%b %e %T %Y GMT", line.trim())
}

/// Whether libpq would accept the certificate for this host; `None` if `openssl` does not tell. From version 15 on it
/// compares an address with the certificate's addresses too.
pub fn has_name(instance: &Instance, certificate: &Path, name: &str, deadline: Deadline) -> Option<bool> {
    let ask = |options: &[&str]| {
        let x509 = Program::new("openssl").owned_by(&instance.owner().ok()?).args(["x509", "-noout"]).args(options);
        Some(x509.arg("-in").arg(certificate).output(deadline).ok()?.stdout)
    };
    let matches = |option: &str| {
        let said = ask(&[option, name])?;
        said.contains("match certificate").then(|| !said.contains("does NOT match"))
    };
    let reads_addresses = super::data_directory::major_version(instance).is_some_and(|major| major >= 15);
    let is_address = reads_addresses && name.parse::<std::net::IpAddr>().is_ok();
    if !is_address {
        return matches("-checkhost");
    }
    let names = ["-subject", "-nameopt", "multiline", "-ext", "subjectAltName"];
    Some(matches("-checkip")? || spells_out(&ask(&names)?, name))
}

/// libpq also finds an address among the DNS names, and in the common name unless the certificate has an address
/// (`pq_verify_peer_name_matches_certificate_guts`). OpenSSL passes the common name over once there is a DNS name.
fn spells_out(names: &str, address: &str) -> bool {
    let mut alternatives = names.split([',', '\n']).map(str::trim);
    let common_name = names.lines().find_map(|line| line.trim().strip_prefix("commonName")?.split_once("= "));
    alternatives.any(|name| name.strip_prefix("DNS:") == Some(address))
        || (!names.contains("IP Address:") && common_name.is_some_and(|(_, name)| name == address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_in_the_common_name_counts_unless_the_certificate_has_an_address() {
        let has = |common: &str, others: &str| {
            let subject = format!("subject=\n    commonName                = {common}\n");
            spells_out(&format!("{subject}X509v3 Subject Alternative Name: \n    {others}\n"), "192.0.2.1")
        };
        assert!(has("192.0.2.1", "DNS:srv1, DNS:db"));
        assert!(has("srv1", "DNS:srv1, DNS:192.0.2.1, IP Address:192.0.2.2"));
        assert!(!has("192.0.2.1", "DNS:srv1, IP Address:192.0.2.2"));
        assert!(!has("192.0.2.10", "DNS:192.0.2.100"));
    }

    #[test]
    fn the_end_is_read_as_openssl_prints_it() {
        let end = end_in("notAfter=Feb  2 03:04:05 2036 GMT\nSHA1 Fingerprint=00\n");
        assert_eq!(end.unwrap().plain(), "2036-02-02 03:04:05");
        // RFC 5280 has this for a certificate that never expires.
        assert_eq!(end_in("notAfter=Dec 31 23:59:59 9999 GMT"), Some(Moment(253_402_300_799)));
        assert_eq!(end_in("notAfter=Bad time value"), None);
    }
}
