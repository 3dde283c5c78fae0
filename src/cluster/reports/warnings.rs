//! What a node warns of: its private attribute `pgbaton_warnings-<resource>`, which only that node writes.
//!
//! The text is JSON with `'` for `"`. In its strings, whatever Pacemaker's tools might change is percent-encoded. Unknown
//! fields and warnings are ignored. A node with nothing to tell has no attribute.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::table::WARNINGS;
use crate::cluster::{Cluster, ClusterError, attributes, complete, formats};
use crate::policy::warnings::{Collations, Report};
use crate::sys::Deadline;
use crate::types::{NodeName, percent_decoded};

/// The most characters of the value, as of a field of `-about`.
const LONGEST: usize = 4000;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    at: u64,
    warnings: Vec<Value>,
    collations: Collations,
}

/// The report of each node that has one.
pub fn read(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, Report>, ClusterError> {
    let entries = attributes::texts(cluster, &WARNINGS, deadline)?.into_iter().filter_map(|entry| {
        let report = formats::decode_with(cluster, &WARNINGS, Some(&entry.node), &entry.value, parse)?.ok()?;
        Some((entry.node, report))
    });
    Ok(entries.collect())
}

/// Publishes this node's [`text`].
pub fn publish(cluster: &Cluster, text: &str, deadline: Deadline) -> Result<(), ClusterError> {
    let value = if text.is_empty() { None } else { Some(text) };
    complete(attributes::begin_setting_text(cluster, &WARNINGS, value, None), deadline)
}

/// The attribute's value. What does not fit is left out: first locales but one, then the last warnings.
pub fn text(report: &Report) -> String {
    if *report == Report::default() {
        return String::new();
    }
    let warnings = report.warnings.iter().filter_map(|warning| serde_json::to_value(warning).ok()).collect();
    let mut stored = Stored { at: report.at, warnings, collations: report.collations.clone() };
    loop {
        let text = encoded(&serde_json::to_string(&stored).unwrap_or_default());
        if text.len() <= LONGEST {
            return text;
        }
        if stored.collations.len() > 1 || stored.warnings.pop().is_none() {
            stored.collations.pop_last();
        }
    }
}

fn encoded(json: &str) -> String {
    let mut text = String::new();
    for byte in json.bytes() {
        match byte {
            b'"' => text.push('\''),
            b'!'..=b'~' if !br"'%\<>&".contains(&byte) => text.push(byte.into()),
            _ => text += &format!("%{byte:02X}"),
        }
    }
    text
}

pub fn parse(text: &str) -> Option<Report> {
    let stored: Stored = serde_json::from_str(&percent_decoded(&text.replace('\'', "\"")).ok()?).ok()?;
    let warnings = stored.warnings.into_iter().filter_map(|warning| serde_json::from_value(warning).ok()).collect();
    Some(Report { at: stored.at, warnings, collations: stored.collations })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::warnings::{Password, Warning};

    fn expiring(role: &str) -> Warning {
        Warning::PasswordExpires(Password { role: role.to_owned(), ends: 9 })
    }

    #[test]
    fn every_warning_is_written_as_it_was_read() {
        let backlog = "{'bytes':2,'cause':'no-command','files':1,'log':'/l','oldest':'0A','since':3}";
        let slot = "{'before_checkpoint':1,'is_active':false,'name':'s','retained':2,'tolerated':3}";
        let stored = format!(
            "{{'at':7,'warnings':[{{'low-space':{{'holder':{{'slot':{slot}}},'lack':'bytes','threshold':5,'volume':\
             {{'bytes':{{'free':1,'total':2}},'has_kept':false,'has_wal':true,'inodes':{{'free':3,'total':4}},\
             'path':'/a%20b'}}}}}},{{'archive-behind':{backlog}}},\
             {{'certificate-expires':{{'ends':1,'path':'/c','purpose':'server'}}}},\
             {{'certificate-not-loaded':{{'cause':'bad-key','ends':null,'key':'/k','path':'/c'}}}},\
             {{'password-expires':{{'ends':9,'role':'r'}}}},{{'slot-retains':{slot}}}],'collations':{{'de_DE':'2.36'}}}}"
        );
        assert_eq!(text(&parse(&stored).unwrap()), stored);
    }

    #[test]
    fn any_name_survives_and_the_text_stays_plain_and_short() {
        let report = Report { at: 1, warnings: vec![expiring("\"a' %41\\\n<é>")], ..Report::default() };
        assert_eq!(parse(&text(&report)).unwrap(), report);
        assert!(text(&report).bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"'));
        let many = text(&Report { warnings: vec![expiring("r"); 999], ..report });
        assert!(many.len() <= LONGEST && parse(&many).unwrap().warnings.len() > 50);
    }

    #[test]
    fn a_new_warning_is_ignored_and_a_new_format_is_not_read() {
        let newer = "{'new':1,'warnings':[{'new':{}},{'password-expires':{'ends':9,'role':'r','new':1}}]}";
        assert_eq!(parse(newer).unwrap().warnings, [expiring("r")]);
        assert_eq!(parse(&format!("v2 {newer}")), None);
    }
}
