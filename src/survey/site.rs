//! Which of the two sites this is, and what the other one does.

use std::collections::BTreeMap;
use std::time::Duration;

use super::node::{Fact, Node, ONE_LOOK, Unknown};
use super::overview;
use super::snapshot::Snapshot;
use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, ClusterError, scheduler, site};
use crate::instance::files::settings;
use crate::instance::files::shared_hba::rules_in;
use crate::instance::files::{control, data_directory, promise};
use crate::instance::other_site::Client;
use crate::instance::peer::{PHYSICAL, SQL};
use crate::instance::{Instance, checkup};
use crate::policy::change::hba::for_clients_only_in;
use crate::policy::doctor::facts::Sites;
use crate::policy::election::records::Records;
use crate::policy::overview::definition::Definition;
use crate::policy::overview::facts::Source;
use crate::policy::overview::pacemaker::Member;
use crate::policy::silence::{Complaint, Silence};
use crate::policy::site::adoption::{Known, is_second_writer, judge};
use crate::policy::site::facts::{Judged, Other, Site, StandbySite, View, complaint, several_primaries, spokesman};
use crate::sys::{Deadline, in_time};
use crate::types::{Score, SharedHba, SystemId, from_hex};

/// How long a monitor waits for the other site: two logins over a long distance.
const ANSWER: Duration = Duration::from_secs(3);

/// This site in the CIB of one moment.
#[derive(Debug)]
pub struct Reading {
    cib: Cib,
    pub definition: Definition,
    pub site: Site,
    pub records: Records,
}

/// Reads the ticket and the records.
pub fn read(node: &Node) -> Fact<Reading> {
    let cib = Cib::query(node.deadline).map_err(unknown)?;
    let definition = cib.definition(node.cluster.resource());
    let definition = definition.ok_or_else(|| unknown(ClusterError::Output("cibadmin --query")))?;
    let (site, records) = (site::read(&cib, &definition), cib.records(&node.cluster).map_err(unknown)?);
    Ok(Reading { cib, definition, site, records })
}

fn unknown(error: ClusterError) -> Unknown {
    Unknown(format!("cannot see whether this site has the ticket: {error}"))
}

/// What an action needs to know at a standby site; `None` if this is none.
pub fn standby_site(node: &Node) -> Fact<Option<StandbySite>> {
    let Reading { cib, definition, site, records } = read(node)?;
    if !site.lacks_ticket() {
        return Ok(None);
    }
    let status = scheduler::status(&cib, &definition, node.deadline).map_err(unknown)?;
    if !site.is_standby(&status) {
        return Ok(None);
    }
    let newer = records.unreadable.first().map(|(entry, why)| format!("{entry} {why}"));
    if let Some(why) = complaint(&node.parameters, &records.nodes).or(newer) {
        return Err(Unknown(format!("not following the other site: {why}")));
    }
    // Only a node with a database can tell whether what answers is the right one.
    let may_have_one = |it: &Member| {
        let is_own = Some(&it.name) == node.cluster.given_name();
        it.doing.is_some() || it.score.is_some_and(Score::allows_promotion) || (is_own && it.role.is_none())
    };
    if records.record.is_none()
        && data_directory::missing(&node.instance).is_some()
        && status.members.iter().any(may_have_one)
    {
        return Err(Unknown("not following the other site yet: another node here may have the database".to_owned()));
    }
    let leader = site.leader(&status).and_then(|name| status.member(name.as_str()));
    let other = judged(&node.instance, &records, node.deadline.at_most(ANSWER)).map_err(String::from);
    Ok(Some(StandbySite { leader: leader.map(|it| (it.name.clone(), it.address.clone())), records, other }))
}

/// Asks the other site, and judges it. This node's files add what a record that was erased no longer says.
fn judged(instance: &Instance, records: &Records, deadline: Deadline) -> Result<Judged, Complaint> {
    let recorded = Known::of(records);
    let system = recorded.system.or_else(|| Some(control::read(instance, deadline).ok()?.system));
    let own = promise::own_timeline(instance).filter(|_| system.is_some());
    let known = Known { system, announced: recorded.announced.max(own), ..recorded };

    let client = Client::new(instance, deadline)?;
    let answers = client.identify_all(deadline.at_most(deadline.remaining() * 2 / 3))?;
    several_primaries(&answers).map_or(Ok(()), Err)?;
    let other = spokesman(&answers).ok_or("no host is named")?;
    Ok((other.clone(), judge(&known, &other.server, &client.history(other, deadline)?)))
}

/// The server of the other site that is seen to take writes on this database.
pub fn second_writer(node: &Node, records: &Records, time_limit: Duration) -> Fact<Option<Other>> {
    let client = Client::new(&node.instance, node.deadline.at_most(ONE_LOOK));
    let answers =
        client.map_err(Complaint::from).and_then(|client| client.identify_all(node.deadline.at_most(time_limit)));
    let answers = answers.map_err(|why| Unknown(format!("the other site does not answer: {why}")))?;
    Ok(answers.into_iter().find(|other| is_second_writer(&Known::of(records), &other.server)))
}

/// The system identifier and the major version of the server that answers for the other site.
pub fn other_sites_database(instance: &Instance, deadline: Deadline) -> Result<(SystemId, u32), String> {
    let client = Client::new(instance, deadline)?;
    let answers = client.identify_all(deadline.at_most(deadline.remaining() / 2))?;
    let other = spokesman(&answers).ok_or("no host is named")?;
    let answer = client.ask(&other.endpoint, PHYSICAL, &["SHOW server_version_num"], deadline)?;
    let version: u32 = answer.get("server_version_num").ok_or("its server names no version")?;
    Ok((other.server.system, version / 10_000))
}

/// For a command: both sites, if there are two. It returns in time even if this node's disk hangs.
pub fn view(snapshot: &Snapshot, definition: &Definition, deadline: Deadline) -> Option<View> {
    definition.parameters().has_other_site().then_some(())?;
    let (cluster, source, owned) = (Cluster::new(&definition.resource), snapshot.source, definition.clone());
    let heard = match source {
        Source::Live => site::read_heard(&cluster, deadline).unwrap_or_default(),
        Source::Disk | Source::File => BTreeMap::new(),
    };
    let records = snapshot.cib.records(&cluster).unwrap_or_default();
    let ask = move || judged(&overview::instance(source, &owned)?, &records, deadline).map_err(Silence::from);
    let stuck = || Err(Complaint::slow_files().into());
    Some(View {
        site: site::read(&snapshot.cib, definition),
        other: in_time(deadline, ask).unwrap_or_else(stuck),
        heard,
    })
}

/// Adds the constraints of the site's address.
pub(super) fn with_placement(cib: &Cib, definition: &Definition, view: View) -> Sites {
    let placement = view.site.address.as_ref().map(|address| site::placement(cib, definition, address));
    Sites { view, placement: placement.unwrap_or_default(), denied: None, missing_rules: None }
}

/// The rights that `pg_rewind` lacks at the other site, or why it cannot connect. `None` if that site is silent.
pub(super) fn denied(
    snapshot: &Snapshot,
    definition: &Definition,
    view: &View,
    deadline: Deadline,
) -> Option<Result<String, String>> {
    view.other.as_ref().ok().map(|(other, _)| {
        let instance = overview::instance(snapshot.source, definition).map_err(|silence| silence.why().to_owned())?;
        let answer =
            Client::new(&instance, deadline)?.ask(&other.endpoint, SQL, &[&checkup::rewind_rights()], deadline)?;
        answer.get("denied").ok_or_else(|| "its server does not show the rights".to_owned())
    })
}

/// The rules of the server that answers for the other site. This takes one of the rights for a rewind.
pub fn other_sites_hba(snapshot: &Snapshot, definition: &Definition, deadline: Deadline) -> Result<SharedHba, String> {
    const FILE: &str = "select encode(pg_read_binary_file(current_setting('hba_file')), 'hex') as file";
    let instance = overview::instance(snapshot.source, definition).map_err(|silence| silence.why().to_owned())?;
    let client = Client::new(&instance, deadline)?;
    let answers = client.identify_all(deadline.at_most(deadline.remaining() / 2))?;
    let answer = client.ask(&spokesman(&answers).ok_or("no host is named")?.endpoint, SQL, &[FILE], deadline)?;
    let file = answer.text("file").and_then(from_hex).ok_or("the replication role may not read pg_hba.conf there")?;
    Ok(rules_in(&file))
}

/// The rules for clients that the other site has, and this node lacks.
pub fn missing_hba_rules(
    snapshot: &Snapshot,
    definition: &Definition,
    deadline: Deadline,
) -> Result<Vec<String>, String> {
    let theirs = other_sites_hba(snapshot, definition, deadline)?;
    let instance = overview::instance(snapshot.source, definition).map_err(|silence| silence.why().to_owned())?;
    let (_, ours) = settings::hba_file(&instance, deadline).ok_or("this node's pg_hba.conf cannot be read")?;
    Ok(for_clients_only_in(&theirs, &SharedHba::of_file(&ours)))
}
