//! What a loss costs, for the administrator who decides, for scripts, and for the history.

use serde_json::{Value, json};

use crate::instance::server_status;
use crate::operator::context::Context;
use crate::operator::output::Tone;
use crate::policy::commands::loss::{Beyond, Loss, Survival};
use crate::policy::election::overruling::Overruling;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::Finding;
use crate::policy::overview::commits;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::overview::unreachable::awaited_source;
use crate::survey::overview::ask;
use crate::survey::subscriptions::warnings_of_loss;
use crate::types::{NodeName, Rejoin, Stored, SyncMode, listed, size};

pub(super) struct Price<'a> {
    context: &'a Context,
    facts: &'a ClusterFacts,
    loss: &'a Loss,
    promoted: &'a NodeName,
    last_commit: LastCommit,
    of_subscriptions: Vec<String>,
}

/// The last commit that survives. Times are UTC, by the clock of the primary that made it.
enum LastCommit {
    At(String),
    /// The standby has yet to replay so many bytes, which survive too.
    NotBefore(String, u64),
    /// It has replayed no commit since the checkpoint of this time.
    Before(String),
    Unknown,
}

impl<'a> Price<'a> {
    pub(super) fn of(context: &'a Context, facts: &'a ClusterFacts, loss: &'a Loss, promoted: &'a NodeName) -> Self {
        let of_subscriptions = match loss.covered_by {
            Some(_) => Vec::new(),
            None => warnings_of_loss(&facts.overview, &loss.source, context.deadline(3)),
        };
        Price { context, facts, loss, promoted, last_commit: last_commit(context, facts, loss), of_subscriptions }
    }

    pub(super) fn print(&self) {
        let (out, Loss { source, survives, .. }) = (self.context.out, self.loss);
        let line = |tone, label: &str, text: &str| out.labelled(tone, &format!("  {label:13}"), text);
        match self.way_without_loss() {
            Some(way) => out.say(&format!("Without a loss: {way}; the election then resumes by itself.")),
            None => out.say("There is no way without a loss."),
        }
        for finding in self.obstacles() {
            line(Tone::Plain, "now", &finding.cause);
            let label = finding.on.as_ref().map_or("next".to_owned(), |node| format!("on {node}"));
            out.command(&format!("{:15}{label}: ", ""), finding.command().unwrap_or_default());
        }
        out.say("If you accept the loss:");
        self.loss.refusals.iter().for_each(|(words, _)| line(Tone::Plain, "overruled", words));
        let fetched = if self.promoted == source { String::new() } else { format!(", fetched from {source}") };
        line(Tone::Primary, "promoted", &format!("{}, with the WAL up to {survives}{fetched}", self.promoted));
        line(Tone::Plain, "last commit", &self.last_commit_in_words());
        for (node, beyond) in &self.loss.given_up {
            line(
                Tone::Warning,
                "given up",
                &format!("{}; {}", self.beyond_in_words(node, *beyond), self.place(node, *beyond)),
            );
            if let Some(command) = self.way_to_keep(node, *beyond) {
                out.command(&format!("{:15}to keep it whole, first: ", ""), &command);
            }
        }
        match &self.loss.covered_by {
            Some(sync_record) => line(
                Tone::Plain,
                "acknowledged",
                &format!(
                    "no synchronous commit is lost, since each is on {sync_record}; those with synchronous_commit = local or off may be"
                ),
            ),
            None => line(
                Tone::Error,
                "acknowledged",
                "such commits MAY BE LOST, although their clients were told of success",
            ),
        }
        self.warnings().iter().for_each(|warning| line(Tone::Warning, "warning", warning));
    }

    pub(super) fn json(&self) -> Value {
        let holder = |(node, beyond): &(NodeName, Beyond)| {
            let until = if let Beyond::Until(until) = beyond { Some(until) } else { None };
            json!({
                "node": node.as_str(),
                "timeline": until.map(|it| it.timeline.0),
                "end_of_wal": until.map(|it| it.end.to_string()),
                "bytes": until.map(|it| it.end.bytes_beyond(self.loss.survives.end)),
                "keep_whole": self.way_to_keep(node, *beyond),
                "text": self.beyond_in_words(node, *beyond),
            })
        };
        json!({
            "without_loss": self.way_without_loss(),
            "refusals": self.loss.refusals.iter().map(|(words, _)| words.as_str()).collect::<Value>(),
            "primary": self.promoted.as_str(),
            "timeline": self.loss.survives.timeline.0,
            "end_of_wal": self.loss.survives.end.to_string(),
            "last_commit_at": if let LastCommit::At(time) = &self.last_commit { Some(time.replace(' ', "T") + "Z") } else { None },
            "given_up": self.loss.given_up.iter().map(holder).collect::<Value>(),
            "may_lose_acknowledged": self.loss.covered_by.is_none(),
            "warnings": self.warnings(),
        })
    }

    /// For the history, where it stays if the command does not see the promotion.
    pub(super) fn before_promotion(&self) -> Vec<String> {
        let mut all = vec![
            "the command has not seen the outcome; a node that returns in time brings its WAL".to_owned(),
            format!("the following holds only if the next promotion's FORK is not after {}", self.loss.survives.end),
        ];
        all.extend(self.in_brief(self.promoted));
        all
    }

    pub(super) fn after_promotion(&self, primary: &NodeName, survival: Survival) -> Vec<String> {
        let (fork, what) = match survival {
            Survival::AsAccepted => return self.in_brief(primary),
            Survival::More(fork) => {
                (fork, "more WAL has survived than was announced; only commits after that may be lost")
            }
            Survival::All(fork) => (fork, "nothing was lost: the last primary returned before the promotion"),
        };
        vec![format!("{primary} goes on from {fork}"), what.to_owned()]
    }

    /// The history keeps 100 characters of each sentence.
    fn in_brief(&self, primary: &NodeName) -> Vec<String> {
        let mut all = vec![format!("{primary} goes on from {}", self.loss.survives)];
        match &self.last_commit {
            LastCommit::At(time) => all.push(format!("the last surviving commit is of {time}")),
            LastCommit::NotBefore(time, _) => all.push(format!("the last surviving commit is of {time}, or later")),
            LastCommit::Before(time) => all.push(format!("the last surviving commit is older than {time}")),
            LastCommit::Unknown => {}
        }
        let given_up = self.loss.given_up.iter().map(|(node, beyond)| self.beyond_in_words(node, *beyond));
        all.extend(given_up.map(|text| format!("given up: {text}")));
        let is_covered = self.loss.covered_by.is_some();
        all.push(
            if is_covered { "no synchronous commit is lost" } else { "acknowledged commits may be lost" }.to_owned(),
        );
        all
    }

    /// The nodes that could still bring what is missing.
    fn holders(&self) -> Vec<&NodeName> {
        let can_bring = |beyond: &Beyond| matches!(beyond, Beyond::Until(_) | Beyond::Unknown);
        self.loss.given_up.iter().filter(|(_, beyond)| can_bring(beyond)).map(|(node, _)| node).collect()
    }

    fn way_without_loss(&self) -> Option<String> {
        let unreadable = &self.facts.overview.records.unreadable;
        let is_newer = |it: &Overruling| match it {
            Overruling::Remove(Stored::Ballot(_)) => true,
            Overruling::Remove(entry) => unreadable.iter().any(|(found, _)| found == entry),
            Overruling::GiveUp(..) | Overruling::Stop(..) | Overruling::Reinstate(_) => false,
        };
        if self.loss.overrulings().any(is_newer) {
            return Some("upgrade pgbaton on all nodes".to_owned());
        }
        let holders = self.holders();
        let ClusterFacts { overview, published, reachability, .. } = self.facts;
        if let Some(node) = awaited_source(overview, published, reachability) {
            return Some(format!("repair the network or firewall of {node}"));
        }
        (!holders.is_empty()).then(|| format!("repair and start the instance on {}", listed(holders, " and ")))
    }

    /// What `status` says about those nodes, with its commands.
    fn obstacles(&self) -> Vec<Finding> {
        let issues = self.context.judge(self.facts).issues(self.facts).into_iter();
        // That one leads here.
        let issues = issues.filter(|issue| issue.row.id != "unreachable").map(|issue| issue.finding);
        issues.filter(|finding| finding.nodes().iter().any(|node| self.holders().contains(&node))).collect()
    }

    fn last_commit_in_words(&self) -> String {
        let source = &self.loss.source;
        match &self.last_commit {
            LastCommit::At(time) => format!("{time} UTC survives; all later ones are lost"),
            LastCommit::NotBefore(time, bytes) => {
                format!("{time} UTC survives, and so do those in the {} that {source} has yet to replay", size(*bytes))
            }
            LastCommit::Before(time) => {
                format!("the last that survives is older than {time} UTC; all later ones are lost")
            }
            LastCommit::Unknown => format!("not known here; on {source}: SELECT pg_last_xact_replay_timestamp()"),
        }
    }

    fn beyond_in_words(&self, node: &NodeName, beyond: Beyond) -> String {
        match beyond {
            Beyond::Until(until) if until.end > self.loss.survives.end => {
                format!(
                    "whatever only {node} has: at least {} of WAL, up to {until}",
                    size(until.end.bytes_beyond(self.loss.survives.end))
                )
            }
            Beyond::OwnTimeline => format!("what {node} has written since it was promoted by hand"),
            Beyond::Replaced => format!("whatever only {node} had"),
            Beyond::Until(_) | Beyond::Unknown => format!("whatever only {node} has, which is not known"),
        }
    }

    fn place(&self, node: &NodeName, beyond: Beyond) -> String {
        match beyond {
            Beyond::OwnTimeline => format!("to keep that instead: {} accept-loss {node}", self.context.program()),
            Beyond::Replaced => {
                format!("its data is gone or being replaced, see {} kept list there", self.context.program())
            }
            _ if self.way_to_keep(node, beyond).is_none() => "it stays on that disk, because of rejoin=none".to_owned(),
            Beyond::Until(_) | Beyond::Unknown => {
                format!("as soon as {node} starts beside the new primary, it is rewound or cloned")
            }
        }
    }

    /// The command that keeps a node's data directory as it is. It works while that node is away, too.
    fn way_to_keep(&self, node: &NodeName, beyond: Beyond) -> Option<String> {
        let is_at_stake = beyond != Beyond::Replaced && self.facts.parameters.rejoin() != Ok(Rejoin::None);
        is_at_stake.then(|| format!("crm_standby --node {node} --update on"))
    }

    fn warnings(&self) -> Vec<String> {
        let (overview, parameters) = (&self.loss.afterwards.0, &self.facts.parameters);
        let mut warnings = self.of_subscriptions.clone();
        for overruling in self.loss.overrulings() {
            if let Overruling::Stop(node, _) = overruling {
                warnings.push(format!(
                    "the instance on {node} is stopped until the promotion; if that fails, the node is fenced"
                ));
            }
        }
        let away = overview.status.members.iter().filter(|it| it.presence != Presence::Online && !it.is_remote);
        let away: Vec<_> = away.map(|member| &member.name).collect();
        if !away.is_empty() && away.len() * 2 >= overview.records.nodes.len() {
            let (away, promoted) = (listed(away, " and "), self.promoted);
            warnings.push(format!(
                "from now on, start {away} only while {promoted} is running, or the old data may be promoted"
            ));
        }
        let running = overview.status.members.iter().filter(|member| member.role.is_some()).count();
        if commits::mode(overview) == Ok(SyncMode::Strict)
            && parameters.sync_standbys().is_ok_and(|needed| running <= needed)
        {
            warnings
                .push("under sync=strict, commits will wait for another standby; start one, or set sync=on".to_owned());
        }
        warnings
    }
}

/// Takes out of [`Price::json`] what has not come true.
pub(super) fn correct(object: &mut Value, survival: Survival) {
    let (Survival::More(fork) | Survival::All(fork)) = survival else { return };
    object["timeline"] = fork.timeline.0.into();
    object["end_of_wal"] = fork.end.to_string().into();
    object["last_commit_at"] = Value::Null;
    if survival == Survival::All(fork) {
        object["given_up"] = json!([]);
        object["may_lose_acknowledged"] = false.into();
    }
}

fn last_commit(context: &Context, facts: &ClusterFacts, loss: &Loss) -> LastCommit {
    let overview = &facts.overview;
    let source = Vec::from_iter(overview.status.member(loss.source.as_str()));
    let asked = ask(overview, &source, &[server_status::LAST_COMMIT.to_owned()], context.deadline(3)).pop();
    let Some((_, Ok(answer))) = asked else { return LastCommit::Unknown };
    let time = |column| answer.text(column).filter(|text| !text.is_empty()).map(str::to_owned);
    let replayed = overview.server(&loss.source).and_then(|server| server.replayed);
    // A lost primary often leaves the beginning of a record, which is never replayed.
    let is_held_back = overview.server(&loss.source).is_some_and(|server| server.is_paused || server.delay.is_some());
    let left = replayed.map_or(0, |replayed| loss.survives.end.bytes_beyond(replayed));
    let has_backlog = left > if is_held_back { 0 } else { ONE_RECORD };
    match (time("last_commit"), time("restartpoint")) {
        (Some(time), _) if has_backlog => LastCommit::NotBefore(time, left),
        (Some(time), _) => LastCommit::At(time),
        (None, Some(time)) if !has_backlog => LastCommit::Before(time),
        (None, _) => LastCommit::Unknown,
    }
}

/// More than a usual record with the images of some pages.
const ONE_RECORD: u64 = 64 << 10;

pub(super) fn change_in_words(change: &Overruling) -> String {
    match change {
        Overruling::GiveUp(node, until) => format!("gave up the WAL of {node} up to {until}"),
        Overruling::Stop(node, _) => format!("having the instance on {node} stopped"),
        Overruling::Reinstate(node) => format!("lifted the disqualification of {node}"),
        Overruling::Remove(entry) => format!("removed {entry}"),
    }
}
