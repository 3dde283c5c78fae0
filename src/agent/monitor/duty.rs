//! What a row of [`super::duties`] says, and the loop that performs the rows.

use std::time::Duration;

use crate::agent::context::Context;
use crate::instance::Session;
use crate::policy::condition::Condition;
use crate::types::{Failure, Role};

/// The server that a monitor has found running.
pub(super) struct Server {
    pub(super) kind: Kind,
    pub(super) session: Option<Session>,
    /// Why it refuses the agent's login.
    pub(super) refusal: Option<String>,
}

/// What decides which duties a server gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Primary,
    PrimaryWithoutLogin,
    Standby,
    StandbyWithoutLogin,
    /// A standby that admits the agent, where the other site has the primary.
    AtStandbySite,
}

impl Kind {
    fn role(self) -> Role {
        match self {
            Kind::Primary | Kind::PrimaryWithoutLogin => Role::Primary,
            Kind::Standby | Kind::StandbyWithoutLogin | Kind::AtStandbySite => Role::Standby,
        }
    }
}

/// The variant says for which server: one [`Kind`], or any of a role.
///
/// The duration is the usual pause between two runs. The duty gets it as `every` and keeps the timer in its own notes,
/// because most also run early for reasons of their own, such as a reload or a new role.
pub(super) enum Duty {
    Primary(Duration, Rank, Work<Session>),
    Standby(Duration, Rank, Work<Session>),
    AtStandbySite(Duration, Rank, Work<Session>),
    PrimaryWithoutLogin(Duration, Rank, Work<Option<Session>>),
    StandbyWithoutLogin(Duration, Rank, Work<Option<Session>>),
    AnyPrimary(Duration, Rank, Work<Option<Session>>),
    AnyStandby(Duration, Rank, Work<Option<Session>>),
    Any(Duration, Rank, Work<Option<Session>>),
}

/// In each monitor.
pub(super) const ALWAYS: Duration = Duration::ZERO;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rank {
    /// A delay could cost commits. The duties before it must leave it this percentage of the time that all have.
    Safety(u32),
    /// It is left to the next monitor if all the remaining time is reserved, or if none remains and it only logs.
    Other,
}

/// What a duty may do to the monitor's result.
pub(super) enum Work<S> {
    /// Nothing: it only logs its failures.
    Logs(fn(&Call<'_, S>)),
    /// It may return the condition to report, which replaces that of an earlier duty.
    Reports(fn(&Call<'_, S>) -> Option<Condition>),
    /// Like `Reports`, and a condition ends the duties for this one [`Kind`]. Those for any server of the role remain.
    Guards(fn(&Call<'_, S>) -> Option<Condition>),
    /// It may fail the monitor, so that Pacemaker recovers the instance.
    MayFail(fn(&Call<'_, S>) -> Result<(), Failure>),
}

/// The arguments of a duty.
pub(super) struct Call<'a, S> {
    /// Its deadline leaves the time that later duties have reserved.
    pub(super) cx: &'a Context,
    pub(super) role: Role,
    pub(super) session: &'a S,
    pub(super) refusal: Option<&'a str>,
    pub(super) every: Duration,
    /// What the duties before it have reported.
    pub(super) condition: Option<&'a Condition>,
}

/// What the duties have come to so far.
#[derive(Default)]
struct Progress {
    condition: Option<Condition>,
    has_guard_refused: bool,
}

impl Duty {
    fn is_for(&self, kind: Kind) -> bool {
        match self {
            Duty::Primary(..) => kind == Kind::Primary,
            Duty::Standby(..) => kind == Kind::Standby,
            Duty::AtStandbySite(..) => kind == Kind::AtStandbySite,
            Duty::PrimaryWithoutLogin(..) => kind == Kind::PrimaryWithoutLogin,
            Duty::StandbyWithoutLogin(..) => kind == Kind::StandbyWithoutLogin,
            Duty::AnyPrimary(..) => kind.role() == Role::Primary,
            Duty::AnyStandby(..) => kind.role() == Role::Standby,
            Duty::Any(..) => true,
        }
    }

    fn is_for_one_kind(&self) -> bool {
        !matches!(self, Duty::AnyPrimary(..) | Duty::AnyStandby(..) | Duty::Any(..))
    }

    /// A guard that runs out of time refuses, and the duties that it has left time to would not run.
    fn is_guard(&self) -> bool {
        matches!(self, Duty::Primary(.., Work::Guards(_)))
    }

    fn only_logs(&self) -> bool {
        match self {
            Duty::Primary(.., work) | Duty::Standby(.., work) | Duty::AtStandbySite(.., work) => {
                matches!(work, Work::Logs(_))
            }
            Duty::PrimaryWithoutLogin(.., work)
            | Duty::StandbyWithoutLogin(.., work)
            | Duty::AnyPrimary(.., work)
            | Duty::AnyStandby(.., work)
            | Duty::Any(.., work) => matches!(work, Work::Logs(_)),
        }
    }

    fn rank(&self) -> Rank {
        match self {
            Duty::Primary(_, rank, _)
            | Duty::Standby(_, rank, _)
            | Duty::AtStandbySite(_, rank, _)
            | Duty::PrimaryWithoutLogin(_, rank, _)
            | Duty::StandbyWithoutLogin(_, rank, _)
            | Duty::AnyPrimary(_, rank, _)
            | Duty::AnyStandby(_, rank, _)
            | Duty::Any(_, rank, _) => *rank,
        }
    }

    fn run(&self, cx: &Context, server: &Server, progress: &mut Progress) -> Result<(), Failure> {
        match self {
            Duty::Primary(every, _, work) | Duty::Standby(every, _, work) | Duty::AtStandbySite(every, _, work) => {
                let Some(session) = &server.session else { return Ok(()) };
                work.run(cx, server, session, *every, progress)
            }
            Duty::PrimaryWithoutLogin(every, _, work)
            | Duty::StandbyWithoutLogin(every, _, work)
            | Duty::AnyPrimary(every, _, work)
            | Duty::AnyStandby(every, _, work)
            | Duty::Any(every, _, work) => work.run(cx, server, &server.session, *every, progress),
        }
    }
}

impl<S> Work<S> {
    fn run(
        &self,
        cx: &Context,
        server: &Server,
        session: &S,
        every: Duration,
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let (role, refusal) = (server.kind.role(), server.refusal.as_deref());
        let call = Call { cx, role, session, refusal, every, condition: progress.condition.as_ref() };
        match self {
            Work::Logs(work) => work(&call),
            Work::MayFail(work) => work(&call)?,
            Work::Reports(work) | Work::Guards(work) => {
                if let Some(condition) = work(&call) {
                    progress.condition = Some(condition);
                    progress.has_guard_refused |= matches!(self, Work::Guards(_));
                }
            }
        }
        Ok(())
    }
}

/// How much of the time these duties reserve for such a server.
pub(super) fn reserved_percent(duties: &[Duty], kind: Kind) -> u32 {
    let percent = |duty: &Duty| match duty.rank() {
        Rank::Safety(percent) => percent,
        Rank::Other => 0,
    };
    duties.iter().filter(|duty| duty.is_for(kind)).map(percent).sum()
}

/// Performs the duties that are for this server, and returns the last condition that one has reported.
pub(super) fn perform(cx: &mut Context, duties: &[Duty], server: &Server) -> Result<Option<Condition>, Failure> {
    let deadline = cx.deadline();
    let time = deadline.remaining();
    let mut progress = Progress::default();
    for (index, duty) in duties.iter().enumerate() {
        if !duty.is_for(server.kind) || (progress.has_guard_refused && duty.is_for_one_kind()) {
            continue;
        }
        let reserved = time * reserved_percent(&duties[index + 1..], server.kind) / 100;
        let available = deadline.remaining().saturating_sub(reserved);
        // A query that is given no time would leave the session unusable for the duties that the time is reserved for.
        // And on a busy machine, starting programs only to kill them would take the monitor past its timeout.
        if available.is_zero() && duty.rank() == Rank::Other && (!reserved.is_zero() || duty.only_logs()) {
            continue;
        }
        // Every wait of a duty derives its limit from the context, so none can outlast this one.
        cx.node.deadline = if duty.is_guard() { deadline } else { deadline.at_most(available) };
        let result = duty.run(cx, server, &mut progress);
        cx.node.deadline = deadline;
        result?;
    }
    Ok(progress.condition)
}

#[cfg(test)]
mod tests {
    use super::Duty::{Any, AnyPrimary, AnyStandby, PrimaryWithoutLogin, StandbyWithoutLogin};
    use super::Rank::{Other, Safety};
    use super::Work::{Guards, Logs, MayFail, Reports};
    use super::*;
    use crate::ocf::{Environment, Request};
    use crate::policy::instance_state::Activity;
    use crate::sys::Deadline;

    type It<'a> = Call<'a, Option<Session>>;

    /// The words that the duties for a primary without a login have reported.
    fn performed(time: Duration, duties: &[Duty]) -> Result<String, Failure> {
        let environment = Environment::from([("OCF_RESOURCE_INSTANCE", "pgsql")]);
        let mut cx = Context::new(Request::read(&environment).unwrap());
        cx.node.deadline = Deadline::after(time);
        let server = Server { kind: Kind::PrimaryWithoutLogin, session: None, refusal: None };
        Ok(perform(&mut cx, duties, &server)?.and_then(|condition| condition.degraded).unwrap_or_default())
    }

    fn add(it: &It<'_>, word: &str) -> Option<Condition> {
        let before = it.condition.and_then(|condition| condition.degraded.as_deref()).unwrap_or_default();
        Some(Condition::new(it.role, Activity::Primary, Some(format!("{before}{word} "))))
    }

    fn add_minutes_left(it: &It<'_>) -> Option<Condition> {
        add(it, &it.cx.deadline().remaining().as_secs().div_ceil(60).to_string())
    }

    #[test]
    fn each_duty_leaves_what_later_ones_for_this_server_have_reserved() {
        let duties = [
            Any(ALWAYS, Other, Reports(add_minutes_left)),
            Any(ALWAYS, Safety(20), Reports(add_minutes_left)),
            AnyStandby(ALWAYS, Safety(40), Reports(add_minutes_left)),
            AnyPrimary(ALWAYS, Safety(30), Reports(add_minutes_left)),
            Any(ALWAYS, Other, Reports(add_minutes_left)),
        ];
        assert_eq!(performed(Duration::from_mins(100), &duties).unwrap(), "50 70 100 100 ");
    }

    #[test]
    fn after_a_duty_that_hangs_only_safety_gets_the_reserved_time() {
        let duties = [
            Any(ALWAYS, Other, Logs(|it| std::thread::sleep(it.cx.deadline().remaining() * 2))),
            Any(ALWAYS, Other, Reports(|it| add(it, "other"))),
            Any(ALWAYS, Safety(99), Reports(|it| add(it, &format!("safety:{}", !it.cx.deadline().has_passed())))),
            Any(ALWAYS, Other, Reports(|it| add(it, "last"))),
        ];
        assert_eq!(performed(Duration::from_secs(20), &duties).unwrap(), "safety:true last ");
    }

    #[test]
    fn once_the_time_is_up_only_what_may_change_the_result_is_done() {
        let duties = [Any(ALWAYS, Other, Logs(|_| unreachable!())), Any(ALWAYS, Other, Reports(|it| add(it, "last")))];
        assert_eq!(performed(Duration::ZERO, &duties).unwrap(), "last ");
    }

    #[test]
    fn a_guard_ends_the_duties_of_its_kind_and_a_failure_ends_all() {
        let duties = [
            PrimaryWithoutLogin(ALWAYS, Other, Guards(|_| None)),
            StandbyWithoutLogin(ALWAYS, Other, Reports(|it| add(it, "standby"))),
            PrimaryWithoutLogin(ALWAYS, Other, Guards(|it| add(it, "guard"))),
            PrimaryWithoutLogin(ALWAYS, Other, Reports(|it| add(it, "guarded"))),
            AnyPrimary(ALWAYS, Other, Reports(|it| add(it, "any"))),
            Any(ALWAYS, Other, Reports(|_| None)),
            Any(ALWAYS, Other, MayFail(|_| Err(Failure::generic("failed")))),
            Any(ALWAYS, Other, Logs(|_| unreachable!())),
        ];
        let time = Duration::from_secs(60);
        assert_eq!(performed(time, &duties[..6]).unwrap(), "guard any ");
        assert_eq!(performed(time, &duties).unwrap_err().to_string(), "failed");
    }
}
