//! Does the server present the certificate that is in its file?

use serde::{Deserialize, Serialize, Serializer};

use super::warnings::NotLoadedCause;

/// What `openssl` has found in a certificate's file. It holds until that file or the key's changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Examined {
    /// A digest of the names and times of both files.
    pub stamp: u64,
    /// A digest of the certificate.
    pub identity: u64,
    /// `None` if the file has no certificate that the server could read.
    pub ends: Option<u64>,
    pub has_bad_key: bool,
}

/// What one look at the certificates leaves for the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CertificateMemory {
    pub server: Option<Examined>,
    pub replication: Option<Examined>,
    /// The certificate that the server presents.
    pub in_use: Option<Examined>,
    /// The reload that loaded it, in milliseconds since the Unix epoch.
    pub loaded_ms: u64,
    pub names: Option<CheckedNames>,
}

/// The names that a certificate was last checked for. The notes have it as a list of its fields.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct CheckedNames {
    /// See [`Examined::identity`].
    pub certificate: u64,
    pub names: Vec<String>,
    pub first_missing: Option<String>,
}

impl Serialize for CheckedNames {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.certificate, &self.names, &self.first_missing).serialize(serializer)
    }
}

impl CertificateMemory {
    /// Notes what the server has loaded, and returns why that is not `file`. A reload passes over files that it cannot
    /// use, and keeps the old certificate. A file that is written again with the same certificate needs no reload.
    pub fn compare(&mut self, file: &Examined, changed_ms: u64, reloaded_ms: u64) -> Option<NotLoadedCause> {
        if file.ends.is_none() {
            return Some(NotLoadedCause::NoCertificate);
        }
        if file.has_bad_key {
            return Some(NotLoadedCause::BadKey);
        }
        if changed_ms <= reloaded_ms && reloaded_ms != self.loaded_ms {
            self.in_use = Some(file.clone());
            self.loaded_ms = reloaded_ms;
        }
        let is_in_use = self.in_use.as_ref().is_some_and(|in_use| in_use.identity == file.identity);
        if is_in_use { None } else { Some(NotLoadedCause::NoReload) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_certificate_needs_a_reload() {
        let file = |identity| Examined { identity, ends: Some(1), ..Examined::default() };
        let mut memory = CertificateMemory::default();
        assert_eq!(memory.compare(&file(1), 10, 20), None);
        assert_eq!(memory.compare(&file(1), 30, 20), None);
        // A link now leads to an older file.
        assert_eq!(memory.compare(&file(2), 5, 20), Some(NotLoadedCause::NoReload));
        assert_eq!(memory.compare(&Examined { has_bad_key: true, ..file(2) }, 30, 40), Some(NotLoadedCause::BadKey));
        assert_eq!(memory.compare(&file(2), 50, 40), Some(NotLoadedCause::NoReload));
        assert_eq!(memory.compare(&file(2), 50, 60), None);
    }
}
