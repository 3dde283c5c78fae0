//! The password of the fence devices. Pacemaker logs every change of the CIB on every node, so the CIB gets only a
//! `password_script`, which decrypts the password with Corosync's key.
//!
//! Only root can read that key, and every node has it, whatever added the node and whichever release it runs. A file
//! with the password would have to be brought to each node by hand, since pcsd sends no such file, and a node without it
//! could not fence.

use std::path::Path;

use super::machine::{self, Belonging, has_program};
use super::runner::soon;
use super::secrets;
use crate::operator::error::{Error, refused};
use crate::operator::invocation::Invocation;
use crate::policy::overview::definition::Pairs;
use crate::policy::setup::corosync::{KEY, uses_key};
use crate::sys::{MemoryFile, Program};
use crate::types::Element;

/// It takes the first line of its input as the passphrase. The key is binary, so that line is its digest.
const CIPHER: &str = "openssl enc -aes-256-cbc -pbkdf2 -a -A -pass stdin";
/// An agent's options for the password and for its script. The second pair is that of fence-agents before 4.0.
const OPTIONS: [[&str; 2]; 2] = [["password", "password_script"], ["passwd", "passwd_script"]];

pub(super) struct FencePassword {
    pub(super) text: String,
    /// The agent's option that takes it as it is.
    pub(super) plain_option: &'static str,
    pub(super) script_option: &'static str,
}

impl FencePassword {
    /// Reads it if an agent with this metadata needs one for a device with these options.
    pub(super) fn of(
        invocation: &Invocation,
        agent: &str,
        metadata: &str,
        options: &[&Pairs],
    ) -> Result<Option<Self>, Error> {
        let has = |names: &[&str], given: &Pairs| names.iter().any(|name| given.contains_key(*name));
        let needs_one = |given: &&Pairs| {
            let logs_in = has(&["username", "login"], given) && !has(&["identity_file"], given);
            (logs_in || secrets::FENCE.is_given()) && !has_own_script(given)
        };
        if !options.iter().any(needs_one) {
            return Ok(None);
        }
        let metadata = Element::parse(metadata);
        let takes = |name: &str| metadata.iter().flat_map(|it| it.all("parameter")).any(|it| it.get("name") == name);
        let Some([plain_option, script_option]) = OPTIONS.into_iter().find(|[_, script]| takes(script)) else {
            if OPTIONS.iter().any(|[plain, _]| takes(plain)) {
                return Err(refused(format!(
                    "{agent} has no password_script, so Pacemaker would log its password; see pgbaton-fencing(7)"
                )));
            }
            return Ok(None);
        };
        check_key()?;
        Ok(Some(FencePassword { text: secrets::FENCE.read(invocation)?, plain_option, script_option }))
    }

    /// In base64. A new cluster has its key only once it is formed.
    pub(super) fn encrypted(&self) -> Result<String, Error> {
        let fails = |why: String| refused(format!("cannot encrypt the password of the fence devices: {why}"));
        let file = MemoryFile::with(&self.text).map_err(|error| fails(error.to_string()))?;
        let line = format!("(sha256sum {KEY} && cat {}) | {CIPHER}", file.path());
        let encrypted = Program::in_path("sh").args(["-c", &line]).run(soon());
        encrypted.map(|it| it.trim().to_owned()).map_err(|error| fails(error.to_string()))
    }
}

pub(super) fn has_own_script(options: &Pairs) -> bool {
    OPTIONS.iter().any(|[_, script]| options.contains_key(*script))
}

/// Fence agents have a shell run it.
pub(super) fn script(encrypted: &str) -> String {
    format!("(sha256sum {KEY}; echo {encrypted}) | {CIPHER} -d")
}

/// Nodes are sure to have the same key only if Corosync uses it.
fn check_key() -> Result<(), Error> {
    let has_key = Path::new(KEY).exists() && uses_key(&machine::corosync_conf());
    if machine::belonging()? == Belonging::Real && !has_key {
        return Err(refused(format!(
            "this Corosync does not use {KEY}, by which the password of the fence devices is encrypted; give --fence \
             a password_script of your own, see pgbaton-fencing(7)"
        )));
    }
    if !has_program("openssl") {
        return Err(refused(
            "openssl is not installed, and decrypts the fence devices' password; install it on all nodes",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whoever follows them gets what `create` makes.
    #[test]
    fn the_manual_and_the_examples_have_the_same_script() {
        let definition = format!("key='sha256sum {KEY}'\ncipher='{CIPHER}'\n");
        for text in [
            include_str!("../../../docs/fencing.md"),
            include_str!("../../../pcs-examples/three-nodes-vip.sh"),
            include_str!("../../../pcs-examples/three-nodes-vip-crmsh.sh"),
            include_str!("../../../pcs-examples/three-nodes-without-vip.sh"),
            include_str!("../../../pcs-examples/two-nodes-qdevice.sh"),
            include_str!("../../../pcs-examples/two-sites.sh"),
        ] {
            assert!(text.replace("\n    ", "\n").contains(&definition), "{text}");
            assert!(text.contains("($key; echo $encrypted) | $cipher -d"), "{text}");
        }
    }
}
