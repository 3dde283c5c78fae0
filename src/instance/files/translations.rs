//! How the server words its messages under `lc_messages`, from the catalog of gettext that it uses itself.

use std::path::{Path, PathBuf};

use super::{data_directory, settings};
use crate::instance::Instance;
use crate::sys::{Deadline, read_as};

const LARGEST: u64 = 16 << 20;

/// Each format in English, and translated. It is empty for English, or if no catalog is found.
pub fn of_server(instance: &Instance, deadline: Deadline) -> Vec<(String, String)> {
    let find = || {
        let (user, major) = (instance.owner().ok()?, data_directory::major_version(instance)?);
        let locale = settings::read_one(instance, "lc_messages", deadline)?;
        let mut files = catalogs(&instance.program("../share/locale"), &locale, major).into_iter();
        parse(&files.find_map(|file| read_as(&file, &user, LARGEST, deadline).ok())?)
    };
    find().unwrap_or_default()
}

/// For `pt_BR.UTF-8`, those of `pt_BR` and then of `pt`.
fn catalogs(of_installation: &Path, locale: &str, major: u32) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for language in [locale.split(['.', '@']).next(), locale.split(['_', '.', '@']).next()].into_iter().flatten() {
        let name = format!("{language}/LC_MESSAGES/postgres-{major}.mo");
        files.extend([of_installation, Path::new("/usr/share/locale")].map(|directory| directory.join(&name)));
    }
    files
}

/// A catalog has its number of strings, and two tables of their lengths and offsets. Plural forms are joined by NUL.
fn parse(catalog: &[u8]) -> Option<Vec<(String, String)>> {
    let decode = if catalog.first() == Some(&0xde) { u32::from_le_bytes } else { u32::from_be_bytes };
    let number = |at: usize| Some(decode(*catalog.get(at..)?.first_chunk()?) as usize);
    let string = |table: usize, index: usize| {
        let (length, offset) = (number(table + 8 * index)?, number(table + 8 * index + 4)?);
        Some(String::from_utf8_lossy(catalog.get(offset..offset + length.min(1024))?))
    };
    let mut pairs = Vec::new();
    for index in 0..number(8)?.min(50_000) {
        let (english, translated) = (string(number(12)?, index)?, string(number(16)?, index)?);
        let singular = english.split('\0').next()?;
        let forms = translated.split('\0').filter(|form| !form.is_empty()).take(6);
        pairs.extend(forms.map(|form| (singular.to_owned(), form.to_owned())));
    }
    Some(pairs)
}
