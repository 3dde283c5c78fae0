//! Changes of the primary as applications see them: no session may hang, on any route.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use super::Verdict;
use super::switchovers_round::after;
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::applications::Applications;
use crate::harness::conditions::Condition;
use crate::harness::haproxy::Haproxy;
use crate::harness::routes::{PORT_FOR_READS, Route, Settings};
use crate::image::Root;
use crate::wait::{self, Seen};

const READ_ONLY: &str = "25006";
const ANY_ERROR: &str = "";

/// It needs none of the drivers' packages. The address is slow enough for the client to reach a demoted server.
pub(super) fn libpq_client_does_not_hang(lab: &Lab) -> Verdict {
    let client = lab.waiting_client()?;
    let slow = lab.slow_address("stop", Duration::from_secs(1))?;
    switch_over(lab)?;
    drop(slow);
    assert_only_primaries_have_answered(&client)?;
    client.let_connections_age();
    let old = lab.primary()?;
    lab.power_off(&old)?;
    lab.wait_for_another_primary(&old)?;
    client.assert_none_hangs()
}

/// The primary's connections end while the address is away, as after a demotion that fails, and it is promoted again. The
/// list that it has got as a standby knows nothing of them.
pub(super) fn primary_wakes_its_own_clients(lab: &Lab) -> Verdict {
    let client = lab.waiting_client()?;
    client.let_connections_age();
    switch_over(lab)?;
    client.assert_none_hangs()?;
    client.forget();
    client.let_connections_age();
    let primary = &lab.primary()?;
    let retries = |count: &str| lab.run(primary, &["sysctl", &format!("net.ipv4.tcp_orphan_retries={count}")]);
    retries("1")?;
    lab.run(primary, &["pcs", "resource", "disable", "pgsql-vip", "--wait"])?;
    lab.signal_server(primary, "KILL")?;
    lab.wait_for_failure("monitor", primary)?;
    lab.wait_until_idle()?;
    lab.wait_for_primary_on(primary)?;
    lab.expect(primary, "while ss -Htn state fin-wait-1 sport 5432 | grep -q .; do sleep 0.2; done", &[0])?;
    retries("0")?;
    lab.run(primary, &["pcs", "resource", "enable", "pgsql-vip", "--wait"])?;
    client.assert_none_hangs()?;
    lab.assert_only_failure("monitor", primary)
}

/// The address's stop waits for the promotion's notifications, so none of those may wait for it.
pub(super) fn address_stopped_after_the_promotion(lab: &Lab) -> Verdict {
    let order = "<rsc_order id='late-stop' first='pgsql-clone' first-action='promote' then='pgsql-vip' \
        then-action='stop' symmetrical='false' kind='Optional'/>";
    let constraints = |verb| lab.run_somewhere(&["cibadmin", verb, "--scope", "constraints", "--xml-text", order]);
    constraints("--create")?;
    let (waiting, writing) = (lab.waiting_client()?, lab.writing_client()?);
    writing.wait_for_rows(50)?;
    lab.switch_over_to(&lab.a_standby()?)?;
    writing.wait_for_rows(50)?;
    constraints("--delete")?;
    // An action that waited for the address's stop would take that stop's timeout, which is 20 s.
    writing.stop()?.assert_outage_below(Duration::from_secs(18))?;
    lab.wait_for_full_strength()?;
    assert_only_primaries_have_answered(&waiting)
}

/// The shutdown gives a standby up, so the election may need the demoted server's WAL.
pub(super) fn slow_address_and_a_silent_standby(lab: &Lab) -> Verdict {
    // One action at a time would put the election behind the address's stop anyway.
    let [_, next, silent] = &lab.cast()?;
    let (client, _slow) = (lab.waiting_client()?, lab.slow_address("stop", Duration::from_secs(10))?);
    let writing = lab.writing_client()?;
    lab.leak(silent, "to-servers")?;
    writing.wait_for_rows(50)?;
    lab.switch_over_to(next)?;
    lab.stop_leak(silent, "to-servers")?;
    writing.wait_for_rows(50)?;
    writing.stop()?.assert_nothing_lost()?;
    assert_only_primaries_have_answered(&client)
}

/// After one switchover.
fn assert_only_primaries_have_answered(client: &Applications) -> Verdict {
    client.assert_none_hangs()?;
    if client.servers().len() != 2 {
        return unexpected(format!("only the two primaries may answer, and not all of {:?}", client.servers()));
    }
    client.forget();
    Ok(())
}

pub(super) fn by_the_address<const SWITCHOVERS: usize, const LOSSES: usize>(lab: &Lab) -> Verdict {
    let applications = &lab.applications(Route::Address, Settings::Defaults)?;
    for _ in 0..SWITCHOVERS {
        switch_over(lab)?;
        judge(lab, applications, "switchover", Some(READ_ONLY))?;
    }
    for _ in 0..LOSSES {
        lose(lab, applications, &lab.primary()?, Some(READ_ONLY))?;
    }
    Ok(())
}

/// The address outlasts a monitor of the demoted server.
pub(super) fn moved_by_pacemaker_with_a_slow_address(lab: &Lab) -> Verdict {
    let applications = &lab.applications(Route::Address, Settings::Defaults)?;
    let _slow = lab.slow_address("stop", Duration::from_secs(8))?;
    lab.switch_over_to(&lab.a_standby()?)?;
    lab.wait_for_full_strength()?;
    judge(lab, applications, "move", Some(READ_ONLY))?;

    let old = lab.primary()?;
    lab.standby_mode(&old, true)?;
    lab.wait_for_another_primary(&old)?;
    judge(lab, applications, "standby mode", Some(READ_ONLY))?;
    lab.standby_mode(&old, false)
}

pub(super) fn by_a_list_of_hosts(lab: &Lab) -> Verdict {
    let applications = &lab.applications(Route::HostList, Settings::OfThePage)?;
    lose(lab, applications, &lab.primary()?, Some(READ_ONLY))?;
    switch_over(lab)?;
    judge(lab, applications, "switchover", Some(READ_ONLY))
}

/// In a cluster without an address, whose demoted server runs again before HAProxy has missed it.
pub(super) fn through_haproxy<const PORT: u16>(lab: &Lab) -> Verdict {
    let applications = &lab.applications(Route::Haproxy(PORT), Settings::Defaults)?;
    // A server that is slow to admit the health checks keeps its sessions.
    let primary = &lab.primary()?;
    lab.configure(primary, "pre_auth_delay = 2")?;
    sleep(Duration::from_secs(8));
    lab.configure(primary, "")?;
    applications.assert_none_hangs()?;
    applications.assert_no_error_with(ANY_ERROR)?;

    switch_over(lab)?;
    judge(lab, applications, "switchover", None)?;
    lose(lab, applications, &lab.primary()?, None)
}

/// With Debian 13's HAProxy. Some of the logins are on their way to the lost node when HAProxy gives it up.
pub(super) fn logins_through_haproxy_during_a_failover(lab: &Lab) -> Verdict {
    let primary = &lab.primary()?;
    let proxy = Haproxy::before_pgbaton(lab, Root::Applications, primary)?;
    lab.stays_off_after_fencing(primary)?;
    lab.power_off(primary)?;
    let mut logins = Vec::new();
    for _ in 0..50 {
        for port in [5000, 5002] {
            logins.push((port, proxy.begin_login(port)?));
        }
        sleep(Duration::from_millis(200));
    }
    let next = [lab.wait_for_another_primary(primary)?];
    proxy.wait_until("primary", "UP", &next)?;

    wait::until("an answer or an error for each login", Duration::from_secs(20), || {
        logins.retain(|(_, stream)| still_waits(stream));
        let ports: Vec<_> = logins.iter().map(|(port, _)| port).collect();
        Ok(if ports.is_empty() { Seen::Yes(()) } else { Seen::NotYet(format!("logins hang on {ports:?}")) })
    })?;
    lab.boots_after_fencing(primary)?;
    lab.power_on(primary)
}

fn still_waits(stream: &TcpStream) -> bool {
    let answer = stream.set_nonblocking(true).and_then(|()| stream.peek(&mut [0]));
    answer.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

pub(super) fn reading_through_haproxy(lab: &Lab) -> Verdict {
    let applications = &lab.applications(Route::Haproxy(PORT_FOR_READS), Settings::Defaults)?;
    let mut standbys = lab.standbys()?;
    standbys.sort_by_cached_key(|it| {
        lab.sql(it, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'").ok()
    });
    let Some(busier) = standbys.last() else { return unexpected("no standby is there") };
    lab.stays_off_after_fencing(busier)?;
    lab.power_off(busier)?;
    sleep(Duration::from_secs(1));
    applications.assert_none_hangs()?;
    if applications.errors().is_empty() {
        return unexpected(format!("no session was on {busier}"));
    }
    lab.wait_until("fencing", Duration::from_secs(60), |state| !state.unpromoted.contains(busier))?;
    lab.boots_after_fencing(busier)?;
    lab.power_on(busier)
}

pub(super) fn through_pgbouncer(lab: &Lab, route: Route) -> Verdict {
    let applications = &lab.applications(route, Settings::Defaults)?;
    switch_over(lab)?;
    judge(lab, applications, "switchover", Some(ANY_ERROR))?;
    lose(lab, applications, &lab.primary()?, Some(READ_ONLY))
}

/// The statement takes five times as long as the settings allow a silence. Replication fills the narrow link.
pub(super) fn settings_end_no_long_statement(lab: &Lab) -> Verdict {
    let primary = &lab.primary()?;
    let applications = lab.applications_with(Route::Address, Settings::OfThePage, 25)?;
    for condition in [Condition::LossyLink, Condition::NarrowLink] {
        let _imposed = lab.impose(condition, primary)?;
        if condition == Condition::NarrowLink {
            lab.write_wal(primary, 150)?;
        }
        applications.assert_none_hangs()?;
        applications.assert_no_error_with(ANY_ERROR)?;
    }
    Ok(())
}

fn switch_over(lab: &Lab) -> Verdict {
    let next = after(lab, &lab.primary()?)?;
    lab.expect(&next, &format!("pgbaton switchover --yes --to {next} >&2"), &[0]).map(drop)
}

/// The node stays off meanwhile: after a boot, its kernel would reset the connections to its own address.
fn lose(lab: &Lab, applications: &Applications, primary: &str, forbidden: Option<&str>) -> Verdict {
    applications.let_connections_age();
    lab.stays_off_after_fencing(primary)?;
    lab.power_off(primary)?;
    lab.wait_for_another_primary(primary)?;
    judge(lab, applications, "lost node", forbidden)?;
    lab.boots_after_fencing(primary)?;
    lab.power_on(primary)?;
    lab.wait_for_full_strength()
}

fn judge(lab: &Lab, applications: &Applications, event: &str, forbidden: Option<&str>) -> Verdict {
    applications.assert_none_hangs()?;
    if let Some(words) = forbidden {
        applications.assert_no_error_with(words)?;
    }
    let outages = applications.outages();
    match outages[..] {
        [(first, _), .., (last, slowest)] if outages.len() == applications.sessions.len() => {
            lab.remark(format!("{event} {} to {} ms ({slowest})", first.as_millis(), last.as_millis()));
        }
        _ => return unexpected(format!("after the {event}, only {outages:?} have reached another server")),
    }
    applications.forget();
    Ok(())
}
