//! `reload-agent`: a reloadable parameter has changed.

use super::context::{Context, Outcome};
use super::steps::change::requests::Requests;
use super::steps::change::role::SecondPromotion;
use super::steps::change::settings::Configuration;
use super::steps::primary::origin::Provenance;
use super::steps::sync::upkeep::Upkeep;
use crate::instance::server::observe;
use crate::ocf::Request;
use crate::policy::sync::plan::Occasion;
use crate::survey::node::{Node, ONE_LOOK};
use crate::types::{ExitCode, Role, State};

/// The action `reload-agent`.
pub(super) struct Reload<'a> {
    request: &'a Request,
    node: &'a Node,
    configuration: Configuration<'a>,
    promotion: SecondPromotion<'a>,
    provenance: Provenance<'a>,
    requests: Requests<'a>,
    sync: Upkeep<'a>,
}

impl<'a> Reload<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            configuration: Configuration::new(context),
            promotion: SecondPromotion::new(context),
            provenance: Provenance::new(context),
            requests: Requests::new(context),
            sync: Upkeep::new(context),
        }
    }

    /// Obeys `request` and applies `settings`. The other parameters take effect in the monitor that follows at once.
    ///
    /// It never fails: Pacemaker would restart the instance, on all nodes for one mistyped value. Whether the server is
    /// well is for that monitor to say.
    pub(crate) fn run(&self) -> Outcome {
        self.request.parameters.complaints().iter().for_each(|complaint| log::warn!("{complaint}"));
        if !self.request.in_cluster() {
            return Ok(ExitCode::Success);
        }
        self.requests.obey();
        let found = observe::observe(&self.node.instance, self.node.deadline.at_most(ONE_LOOK));
        if matches!(found.state, State::Running(_) | State::Restricted { .. }) {
            self.configuration.look_after(found.session.as_ref());
        }
        if let (State::Running(Role::Primary), Some(session)) = (&found.state, &found.session) {
            self.provenance.settle_origin_and_warn(session);
        }
        if self.promotion.is_primary() {
            // The monitor waits for the standbys' votes, and commits may be waiting for one that hangs.
            self.sync.on_notification(Occasion::Notification);
            self.promotion.ask();
        }
        Ok(ExitCode::Success)
    }
}
