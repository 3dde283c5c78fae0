//! Has the server read its configuration files and certificates again, on request.
//!
//! A server that cannot use a file logs that and goes on with the old one, so the mistake would show only when its next
//! start fails. Therefore the files are checked first.

use super::configuration;
use crate::agent::context::Context;
use crate::instance::files::shared_hba::HbaFiles;
use crate::instance::files::{hba_check, settings, validity};
use crate::instance::process::processes;
use crate::instance::server::{connect, loaded};
use crate::instance::{Instance, Session};
use crate::policy::settings::Settings;
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::Reply;

const NAMES: [&str; 6] =
    ["hba_file", "ssl", "ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_passphrase_command_supports_reload"];

pub(super) fn run(cx: &Context) -> Reply {
    let instance = cx.instance();
    if processes::postmaster(instance).is_none() {
        return Reply::Refused("no server runs, and its next start reads the files".to_owned());
    }
    let session = connect::connect(instance, cx.deadline().at_most(ONE_LOOK)).ok();
    // A shared file that was edited by hand is put right before the server can read it.
    configuration::apply_and_publish(cx, session.as_ref());
    // A monitor that obeys has its own work to do afterwards.
    let deadline = cx.deadline().at_most(cx.deadline().remaining() / 2);
    if let Err(why) = check(instance, session.as_ref(), deadline) {
        return Reply::Refused(why);
    }
    processes::reload(instance);
    // The postmaster reloads before it accepts the next connection. So the reply comes with what now waits for a restart.
    let renewed = connect::connect(instance, cx.deadline().at_most(ONE_LOOK));
    configuration::apply_and_publish(cx, renewed.as_ref().ok());
    match renewed {
        Err(error) if session.is_some() => {
            Reply::Failed(format!("the server has reloaded, and the agent cannot log in any more: {error}"))
        }
        _ => Reply::Done,
    }
}

fn check(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Result<(), String> {
    let configured = settings::read(instance, &NAMES, deadline);
    let configured = configured.map_err(|error| format!("its configuration has a mistake: {error}"))?;
    check_hba(instance, session, value(&configured, "hba_file"), deadline)?;
    let key = validity::check_configured(instance, &configured, deadline).map_err(|doubt| doubt.to_string())?;
    let Some(key) = key else { return Ok(()) };
    let may_ask_passphrase = value(&configured, "ssl_passphrase_command_supports_reload") == "on";
    if !may_ask_passphrase && validity::has_passphrase(instance, &key, deadline) == Some(true) {
        return Err(format!(
            "{} has a passphrase, so a reload would keep the old certificate; set \
             ssl_passphrase_command_supports_reload, or restart the server",
            key.display()
        ));
    }
    Ok(())
}

/// The server's own view names the line. Where the agent may not see that, a second postmaster judges the rules.
fn check_hba(instance: &Instance, session: Option<&Session>, path: &str, deadline: Deadline) -> Result<(), String> {
    let files = HbaFiles::read(instance, path.as_ref(), deadline)?;
    if files.rules().0.is_empty() {
        return Err(format!("{path} is missing or has no rule"));
    }
    let Some(session) = session.filter(|session| loaded::hba_rules(session, deadline).is_some()) else {
        return hba_check::check(instance, &files.path, &files.rules(), deadline)
            .map_err(|why| format!("{path}: {why}"));
    };
    match loaded::mistake_in_hba(session, deadline) {
        Some(mistake) => Err(format!("{path}, line {mistake}")),
        None => Ok(()),
    }
}

fn value<'a>(settings: &'a Settings, name: &str) -> &'a str {
    settings.get(name).map_or("", String::as_str)
}
