//! Applies the parameter `settings`, and tells what the server has made of its configuration. Nothing here fails an action.

use super::about::Bulletin;
use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::instance::files::{settings, shared_settings};
use crate::instance::process::processes;
use crate::instance::server::{connect, loaded};
use crate::instance::{Instance, Session};
use crate::parameters::Parameters;
use crate::policy::change::pending::{described, with_upgrade};
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::{About, SharedSettings, Timeline};

/// Keeps the server's configuration in step with the parameter.
pub(crate) struct Configuration<'a> {
    parameters: &'a Parameters,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    about: Bulletin<'a>,
}

impl<'a> Configuration<'a> {
    #[inline(never)]
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            parameters: &context.request.parameters,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            about: Bulletin::new(context),
        }
    }

    /// For a running server. This costs nothing until a parameter changes or the server reads its files again. It works
    /// without a session too, so that a setting that locks the agent out can be taken back.
    pub(crate) fn look_after(&self, session: Option<&Session>) {
        let notes = self.notes.load();
        let loaded_at = session.map_or("", Session::loaded_at);
        let is_described = notes.settings_loaded_at.as_deref() == Some(loaded_at);
        let timeline = notes.published_timeline.or(notes.followed_timeline).map(Timeline);
        let is_upgraded =
            session.and_then(Session::backend).is_some_and(|pid| processes::is_upgraded(self.instance, pid));
        if is_described && Bulletin::is_up_to_date(&notes, timeline, is_upgraded) {
            return;
        }
        // A repair may have stopped the server, and handed its directory to a worker.
        if processes::postmaster(self.instance).is_none() {
            return;
        }
        let mut about = self.about.noted();
        if !is_described {
            let deadline = self.time();
            about = self.apply_and_describe(about, session, deadline);
            self.notes
                .change(|notes| notes.settings_loaded_at = (!deadline.has_passed()).then(|| loaded_at.to_owned()));
        }
        self.about.note(About { timeline, ..with_upgrade(about, is_upgraded) });
        self.about.publish();
    }

    /// Before a launch. Settings that failed the last one get another chance: what they lacked may be there now.
    pub(crate) fn prepare_launch(&self) {
        self.notes.change(|notes| (notes.unstartable, notes.settings_loaded_at) = (None, None));
        if let Err(why) = self.install() {
            log::warn!("the parameter settings is not applied: {why}");
        }
    }

    /// After the server has exited with these words: returns whether earlier settings are in place for another try.
    pub(crate) fn fall_back(&self, words: &str) -> bool {
        if !shared_settings::fall_back(self.instance, self.time()) {
            return false;
        }
        let why = format!("the server did not start with these settings, and lacks those that need a restart: {words}");
        log::warn!("parameter settings: {why}");
        let digest = self.parameters.settings.parse().as_ref().map_or(0, SharedSettings::digest);
        self.notes.change(|notes| notes.unstartable = Some((digest, why)));
        true
    }

    /// After a launch that has succeeded. A fallback must cost only the settings that need a restart: durability or the
    /// archive may depend on the others.
    pub(crate) fn note_started(&self) {
        shared_settings::note_started(self.instance, self.time());
        if self.notes.load().unstartable.is_some() && self.install() == Ok(true) {
            processes::reload(self.instance);
        }
    }

    fn time(&self) -> Deadline {
        self.deadline.at_most(2 * ONE_LOOK)
    }

    fn install(&self) -> Result<bool, String> {
        shared_settings::install(self.instance, &self.parameters.settings.parse()?, self.time())
    }

    fn apply_and_describe(&self, before: About, session: Option<&Session>, deadline: Deadline) -> About {
        let wanted = self.parameters.settings.parse::<SharedSettings>();
        let applied = wanted.clone().and_then(|wanted| self.apply(&wanted, session, deadline));
        let digest = wanted.as_ref().ok().map(SharedSettings::digest);
        let unstartable = self.notes.load().unstartable.filter(|(failed, _)| Some(*failed) == digest);
        let refusal = applied.as_ref().err().cloned().or(unstartable.map(|(_, why)| why));
        if let Some(why) = refusal.as_ref().filter(|_| self.notes.load().settings_refused != refusal) {
            log::warn!("the parameter settings is not applied: {why}");
        }
        self.notes.change(|notes| notes.settings_refused.clone_from(&refusal));
        let about = About { settings: digest, refusal, ..before };
        let shared = wanted.ok().filter(|_| applied.is_ok()).unwrap_or_default();
        let session = applied.as_ref().ok().and_then(Option::as_ref).or(session);
        let Some(Ok(found)) = session.map(|session| loaded::settings(session, &shared, deadline)) else { return about };
        let in_doubt: Vec<_> = found.iter().filter(|it| it.is_in_doubt()).map(|it| it.name.as_str()).collect();
        described(about, &found, &settings::read(self.instance, &in_doubt, deadline).unwrap_or_default(), &shared)
    }

    /// Returns a new session if the server was made to read its files. The postmaster does that before it accepts one.
    fn apply(
        &self,
        wanted: &SharedSettings,
        session: Option<&Session>,
        deadline: Deadline,
    ) -> Result<Option<Session>, String> {
        let expected = (!wanted.values().is_empty()).then(|| wanted.digest());
        let is_behind = |session: &Session| loaded::digest(session, deadline).is_ok_and(|read| read != expected);
        if !shared_settings::install(self.instance, wanted, deadline)? {
            if !session.is_some_and(is_behind) {
                return Ok(None);
            }
            // An action was killed before its reload, unless a reload would not help and would recur for ever.
            shared_settings::require_included(self.instance, expected, deadline)?;
        }
        log::info!("the parameter settings has changed; the server reads its configuration again");
        processes::reload(self.instance);
        Ok(connect::connect(self.instance, deadline).ok())
    }
}
