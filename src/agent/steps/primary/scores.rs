//! The promotion scores, which the primary's monitor keeps right.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::record::Publisher;
use super::strikes::{Look, Strikes, away_for};
use crate::agent::context::Context;
use crate::agent::notes::{Notebook, Notes, ScoreMemory};
use crate::agent::steps::elsewhere::Elsewhere;
use crate::cluster::{Cluster, ClusterError, members, scores};
use crate::instance::process::progress;
use crate::instance::server::standbys;
use crate::instance::{Instance, Receiver, Sending, Session};
use crate::ocf::Request;
use crate::policy::condition::Condition;
use crate::policy::election::scores::{Connected, Plan, View, plan};
use crate::policy::election::strike;
use crate::policy::lifecycle::elsewhere::{ALL, CLOSE};
use crate::policy::lifecycle::flush::{HANGS, Seen, since};
use crate::survey::node::Node;
use crate::survey::peers::{Peers, connected_as, names_of_close};
use crate::sys::{Deadline, Pace, ms_since_boot};
use crate::types::{ExitCode, Failure, Gather, Lsn, NodeName, Position, Score};

/// The share of a monitor that the scores may take.
const TIME: Duration = Duration::from_secs(4);

/// How long the attribute daemon may take to answer whether a score is lost, while a demotion waits.
const RESTORATION: Duration = Duration::from_secs(3);

type Scores = BTreeMap<NodeName, Score>;

/// A look at the standbys.
struct Judgement {
    scores: Scores,
    connected: Vec<Connected>,
    maxlag: Option<u64>,
    away_for: BTreeMap<NodeName, Duration>,
    strikes: strike::Plan,
    plan: Plan,
}

impl Judgement {
    fn has_nothing_to_do(&self) -> bool {
        self.plan == Plan::default() && self.strikes.strike.is_empty() && self.strikes.take_back.is_empty()
    }
}

/// Keeps the promotion scores right.
pub(crate) struct Scoring<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    elsewhere: Elsewhere<'a>,
    peers: Peers<'a>,
    publisher: Publisher<'a>,
    strikes: Strikes<'a>,
}

impl<'a> Scoring<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
            elsewhere: Elsewhere::new(context),
            peers: Peers::new(&context.node),
            publisher: Publisher::new(context),
            strikes: Strikes::new(context),
        }
    }

    /// Keeps the scores right. A failure is a warning: a primary that serves is not failed.
    /// Tells how many standbys follow, when that is known.
    pub(crate) fn update(&self, session: &Session) -> Option<Condition> {
        let updated = self.try_update(session, self.deadline.at_most(TIME));
        updated.map_err(|reason| log::warn!("the promotion scores were not updated: {reason}")).ok()
    }

    fn try_update(&self, session: &Session, deadline: Deadline) -> Result<Condition, Failure> {
        let own = self.node.name()?;
        let before = self.notes.load();
        let sending = standbys::sending(session, deadline).map_err(Failure::of)?;
        let mut notes = before.clone();
        notes.unflushed = self.unflushed(&sending, before.unflushed);
        notes.forget_election();
        let read = self.strikes.refresh_roster(&own, Some(sending.timeline), &mut notes, deadline);
        let Judgement { scores, connected, maxlag, away_for, strikes, plan } =
            self.look_at(&own, &sending, &mut notes, deadline)?;
        notes.scores = notes.scores.filter(|_| plan.changes.is_empty());
        notes.close = names_of_close(&connected, sending.end, CLOSE);
        notes.flushed = Some((sending.timeline.0, sending.end.0));
        notes.promotion = None;
        notes.unseen = tell_of_hidden(&connected, before.unseen);
        // On record before the score tells: a node that is struck off must not look like one that only was away.
        let (own_name, away_for) = (&own, &away_for);
        let at = Some(position_of(&sending));
        let look = Look { own: own_name, at, connected: &connected, scores: &scores, maxlag, away_for };
        self.strikes.write_strikes(&look, strikes, &mut notes, deadline);
        let others: Vec<_> = scores.keys().filter(|node| **node != own).collect();
        let expected = expected(&others, &connected, &mut notes);
        let wait_at_start: Vec<_> = connected.iter().filter(|standby| standby.state == "startup").collect();
        notes.waits_at_start = !wait_at_start.is_empty();
        self.notes.save(&notes, &before);
        let written = self.write_scores(plan, deadline);
        self.publisher.publish_timeline(sending.timeline, read, deadline);
        let is_there = |node: &&NodeName, wanted: fn(&str) -> bool| {
            connected.iter().any(|standby| standby.name == **node && wanted(&standby.state))
        };
        // Who is not connected may have to be mended. The connection of a node that was lost while it began lasts for hours.
        if !others.iter().all(|node| is_there(node, |state| state != "startup")) {
            self.publisher.publish_oldest(session, &sending, deadline);
            self.publisher.archive_what_cannot_be_sent(session, sending.timeline, deadline);
        }
        // For one that runs, and not for what is left of a lost node.
        if before.waits_at_start && !wait_at_start.is_empty() {
            let running = members::standbys(self.cluster, deadline).unwrap_or_default();
            if wait_at_start.iter().any(|standby| running.contains(&standby.name)) {
                self.publisher.leave_first_segment(session, sending.timeline, deadline);
            }
        }
        // A state that the role may not see counts as good.
        let is_fed = |node: &&NodeName| is_there(node, |state| matches!(state, "streaming" | ""));
        written.map(|()| Condition::of_primary(expected.iter().filter(is_fed).count(), expected.len()))
    }

    fn unflushed(&self, sending: &Sending, before: Option<(Seen, u64)>) -> Option<(Seen, u64)> {
        let server = progress::postmaster_identity(self.instance).filter(|_| sending.is_awaited);
        since(before, server.map(|server| (server, sending.end.0)), ms_since_boot())
    }

    /// The end of what is on disk, and for how long nothing more gets there, where that is too long.
    pub(crate) fn hanging_wal(&self) -> Option<(Lsn, Duration)> {
        let ((_, end), since) = self.notes.load().unflushed?;
        let lasts = Duration::from_millis(ms_since_boot().saturating_sub(since));
        (lasts >= HANGS).then_some((Lsn(end), lasts))
    }

    /// A primary whose WAL gets to no disk acknowledges nothing more. Where another node has all that it has, that one goes on: this
    /// node may have to be fenced.
    pub(crate) fn fail_when_unflushed(&self, session: &Session) -> Result<(), Failure> {
        let Some((end, lasts)) = self.hanging_wal() else { return Ok(()) };
        let s = lasts.as_secs();
        let what =
            format!("the disk of pg_wal hangs: commits wait, and nothing after {end} was brought to it for {s} s");
        let Some(other) = self.elsewhere.successor(Some(&self.peers.close_standbys(session, ALL))) else {
            log::warn!("{what}; no other node is known to have what this one has, so that it is left as it is");
            return Ok(());
        };
        let why = format!("{what}; {other} has what this node has, and can take over; see what is wrong with the disk");
        Err(Failure::new(ExitCode::FailedPromoted, why))
    }

    /// Judges by the scores that an earlier monitor has read, and asks the cluster for them when those are old, or when
    /// there is something to do.
    fn look_at(
        &self,
        own: &NodeName,
        sending: &Sending,
        notes: &mut Notes,
        deadline: Deadline,
    ) -> Result<Judgement, Failure> {
        let senders = senders(sending);
        if let Some(scores) = notes.scores.as_ref().filter(|memory| memory.is_fresh(&senders)).and_then(recall) {
            let judgement = self.judge_by(scores, own, sending, notes, deadline)?;
            if judgement.has_nothing_to_do() {
                return Ok(judgement);
            }
        }
        let scores = scores::read(self.cluster, deadline).map_err(Failure::of)?;
        if !scores.contains_key(own) {
            notes.tell_all_again();
        }
        notes.scores = Some(memory_of(&scores, senders));
        self.judge_by(scores, own, sending, notes, deadline)
    }

    fn judge_by(
        &self,
        scores: Scores,
        own: &NodeName,
        sending: &Sending,
        notes: &mut Notes,
        deadline: Deadline,
    ) -> Result<Judgement, Failure> {
        let known = scores.keys().chain([own]).cloned().into_set();
        let connected = self.cluster_nodes_among(&sending.receivers, known, notes, deadline)?;
        let away_for = away_for(notes);
        let maxlag = self.request.parameters.maxlag().unwrap_or_else(|failure| {
            log::warn!("{failure}; judging without a limit");
            None
        });
        let at = Some(position_of(sending));
        let look = Look { own, at, connected: &connected, scores: &scores, maxlag, away_for: &away_for };
        let (strikes, barred) = self.strikes.judge_strikes(&look, notes);
        let (connected_now, end) = (&connected, sending.end);
        let view = View {
            own,
            end,
            connected: connected_now,
            scores: &scores,
            missing_for: &away_for,
            maxlag,
            barred: &barred,
        };
        let plan = plan(&view);
        Ok(Judgement { scores, connected, maxlag, away_for, strikes, plan })
    }

    /// Whether the attribute daemon has lost this primary's promotion score, which would be the reason why Pacemaker
    /// demotes it, and the score is in the cluster configuration again. Its other words are told by the next monitor.
    ///
    /// Pacemaker takes all attributes of a node away whose daemon is started anew (seen, 2.1.5: `attrd_erase_attrs`, and
    /// `attrd_peer_remove` on the others), and plans at once. A change of a score makes it give the plan up before the next
    /// action, and this primary is the best again.
    pub(crate) fn defend_own_score(&self, own: &NodeName) -> bool {
        let deadline = self.deadline.at_most(RESTORATION);
        let restored = self.restore_lost_score(own, deadline);
        restored.unwrap_or_else(|why| {
            log::warn!("cannot see whether this node's promotion score is lost: {why}");
            false
        })
    }

    fn restore_lost_score(&self, own: &NodeName, deadline: Deadline) -> Result<bool, ClusterError> {
        if self.scores_of_new_daemon(deadline)?.contains_key(own) {
            return Ok(false);
        }
        self.notes.change(Notes::tell_all_again);
        scores::write(self.cluster, &[(own.clone(), Some(Score::PRIMARY))], deadline)?;
        let restored = scores::let_pacemaker_notice(self.cluster, &[(own.clone(), Score::PRIMARY)], self.deadline);
        let outcome = match restored {
            true => "and is written again: the plan to demote it is void",
            false => "and the cluster configuration does not show it again yet: it is demoted",
        };
        log::warn!("this primary's promotion score was lost with the attribute daemon, {outcome}");
        Ok(restored)
    }

    /// The daemon may be about to begin.
    fn scores_of_new_daemon(&self, deadline: Deadline) -> Result<Scores, ClusterError> {
        let mut pace = Pace::up_to(Duration::from_millis(100));
        loop {
            match scores::read(self.cluster, deadline) {
                Err(_) if pace.step(deadline) => {}
                scores => return scores,
            }
        }
    }

    fn write_scores(&self, plan: Plan, deadline: Deadline) -> Result<(), Failure> {
        for (node, score) in &plan.changes {
            log::info!("promotion score of {node}: {score}");
        }
        let changes: Vec<_> = plan.changes.into_iter().map(|(node, score)| (node, Some(score))).collect();
        scores::write(self.cluster, &changes, deadline).map_err(Failure::of)
    }

    /// The receivers that are cluster nodes. Nodes with a score are known without asking; the others
    /// are looked up once, and those that are no nodes are noted so that neither the question nor the
    /// log line is repeated.
    fn cluster_nodes_among(
        &self,
        receivers: &[Receiver],
        mut known: BTreeSet<NodeName>,
        notes: &mut Notes,
        deadline: Deadline,
    ) -> Result<Vec<Connected>, Failure> {
        let is_known = |name: &str, known: &BTreeSet<NodeName>| NodeName::of_application(name, known).is_some();
        notes.ignored.retain(|name| receivers.iter().any(|receiver| receiver.name == *name));
        let is_new =
            |receiver: &&Receiver| !is_known(&receiver.name, &known) && !notes.ignored.contains(&receiver.name);
        if receivers.iter().any(|receiver| is_new(&receiver)) {
            let nodes = members::nodes(deadline).map_err(Failure::of)?;
            known.extend(nodes);
        }
        for receiver in receivers {
            if !is_known(&receiver.name, &known) && !notes.ignored.contains(&receiver.name) {
                log::info!("ignoring the WAL receiver '{}': its application_name is no node's name", receiver.name);
                notes.ignored.push(receiver.name.clone());
            }
        }
        let connected = |receiver: &Receiver| {
            Some(connected_as(NodeName::of_application(&receiver.name, &known)?.clone(), receiver))
        };
        Ok(receivers.iter().filter_map(connected).collect())
    }
}

/// The nodes whose standbys should stream from this primary: those with a score, and those that have lost it with their node, until they
/// leave the configuration.
fn expected(scored: &[&NodeName], connected: &[Connected], notes: &mut Notes) -> BTreeSet<NodeName> {
    let members = notes.roster.as_ref().map(|roster| roster.nodes.clone());
    let is_member =
        |node: &NodeName| members.as_ref().is_none_or(|nodes| nodes.iter().any(|name| name == node.as_str()));
    let known = notes.followers.iter().filter_map(|name| name.parse().ok());
    let known = known.chain(connected.iter().map(|standby| standby.name.clone())).filter(is_member);
    let expected: BTreeSet<_> = known.chain(scored.iter().copied().cloned()).into_set();
    notes.followers = expected.iter().map(ToString::to_string).collect();
    expected
}

fn position_of(sending: &Sending) -> Position {
    Position { timeline: sending.timeline, end: sending.end }
}

/// Tells, once, that the role sees too little; whether it does.
fn tell_of_hidden(connected: &[Connected], told: bool) -> bool {
    let hidden = connected.iter().any(Connected::is_hidden);
    if hidden && !told {
        log::warn!(
            "the agent's role may not see how far the standbys are; grant it pg_monitor. Until then those that are connected keep \
             the promotion scores that they have, and one that was away for 20 s is not promoted any more after its return"
        );
    }
    hidden
}

fn senders(sending: &Sending) -> String {
    let mut senders: Vec<_> = sending.receivers.iter().map(|receiver| receiver.sender.as_str()).collect();
    senders.sort_unstable();
    senders.join(" ")
}

fn memory_of(scores: &Scores, senders: String) -> ScoreMemory {
    let scores: Vec<_> = scores.iter().map(|(node, score)| format!("{node}={score}")).collect();
    ScoreMemory { read_ms: ms_since_boot(), senders, scores: scores.join(" ") }
}

/// None when the memory is damaged.
fn recall(memory: &ScoreMemory) -> Option<Scores> {
    let pair = |text: &str| {
        let (node, score) = text.split_once('=')?;
        Some((node.parse().ok()?, score.parse().ok()?))
    };
    let pairs: Option<Vec<_>> = memory.scores.split_whitespace().map(pair).collect();
    Some(pairs?.into_iter().into_map())
}
