//! pgbaton: PostgreSQL high availability under Pacemaker.
//!
//! Pacemaker runs one executable for each action. An action is a small loop under one deadline: gather facts, ask a
//! policy, take one step, gather facts again. Whatever matters is read again by the next action, so one that was killed
//! halfway does no harm. Quorum, fencing, membership and the virtual address stay with Pacemaker and Corosync.
//!
//! # The rooms
//!
//! ```text
//!         Pacemaker                            an administrator
//!             |                                       |
//!   +---------v-------------------+      +------------v------+
//!   | agent                       |      | operator          |    act, and log
//!   | one file per action; steps/ |      | one per command   |
//!   +----+-------------------+----+      +---------+---------+
//!        |                   |                     |
//!   +----v----+     +--------v---------------------v---------+
//!   | ocf     |     | survey                                 |    gathers facts
//!   +----+----+     +--------+---------------------+---------+
//!        |                   |                     |
//!        |          +--------v--------+   +--------v---------+
//!        |          | instance        |   | cluster          |    do the I/O
//!        |          | PostgreSQL      |   | Pacemaker        |
//!        |          +---+---------+---+   +---+----------+---+
//!        |              |         +-----------|------+   |
//!        |          +---v---------------------v--+ +-v---v---+
//!        |          | policy                     | | sys     |    policy decides
//!        |          +-------------+--------------+ +---------+
//!   +----v------------------------v--------------+
//!   | parameters, and below them types           |                values
//!   +--------------------------------------------+
//! ```
//!
//! A room may import every room that its arrows lead to, directly or further down; `operator` may use `ocf` too.
//!
//! | Room | What is there |
//! |---|---|
//! | [`types`] | Values: positions, histories, votes, scores, exit codes. |
//! | [`parameters`] | One table. The meta-data, README's table and the manual page are made from it. |
//! | [`policy`] | The decisions: facts in, verdict out. A file with rules opens with them, and tests prove them. |
//! | [`sys`] | Programs, privileges, deadlines, the log. The only `unsafe`. |
//! | [`instance`] | The local PostgreSQL, as modules of functions. It never talks to Pacemaker. |
//! | [`cluster`] | Pacemaker's tools, and the formats of all that agents exchange ([`cluster::formats`]). |
//! | [`survey`] | Facts from both. It changes nothing; a missing fact is a value, which the caller logs. |
//! | [`ocf`] | The protocol: request, notification, exit reason, meta-data. |
//! | [`agent`] | Each action's story in its `run`. A subject in `steps/` is a struct whose fields name all that it needs. |
//! | [`operator`] | Commands for people. |
//!
//! The survey has every fact that is made of several readings, and all that an election is decided on. A step that needs a
//! single reading for its own order calls that reader directly.
//!
//! `tests/sources` holds these imports. It also fails on a circle of files, on a clock or I/O in `types`, `parameters`
//! or `policy`, on logging in `survey`, on a type with more than 25 methods, and on an unlisted long file or function.
//!
//! # Why was this node promoted?
//!
//! Pacemaker picks the candidate by its promotion score. The election then confirms that choice or overrules it.
//!
//! 1. `agent/steps/election/poll.rs`: before the promotion every node publishes its WAL position as a vote. The node
//!    that finds the votes complete asks for a verdict, and corrects the scores if the candidate must not be promoted.
//!    `promote` asks for the same verdict once more (in `confirmation.rs`), and refuses unless it is `Promote`.
//! 2. [`policy/election/rules.rs`](policy::election::rules): the numbered rules that give the verdict. `Promote` carries
//!    its grounds: the candidate's position, every other node's, and why a missing node was not waited for.
//! 3. [`policy/election/words.rs`](policy::election::words): the verdict as the log line `election of NODE: ...`.
//!
//! # What happens to a returning node?
//!
//! 1. `agent/steps/rejoin/entry.rs`: before `start` launches the server, the instance is compared with the primary.
//! 2. [`survey/rejoin.rs`](survey::rejoin): the facts of that comparison, from the control file and the WAL.
//! 3. [`policy/rejoin/standing.rs`](policy::rejoin::standing): follow, rewind, clone or refuse.
//! 4. `agent/steps/rejoin/plan.rs`: the plan is written to a marker beside the data directory, and a worker is started.
//!    It may outlast the action; `monitor` then reports its progress, and launches the server when it is done.
//! 5. [`instance/rejoin/worker.rs`](instance::rejoin::worker): the worker rewinds, or clones where a rewind cannot work
//!    and `rejoin=clone` allows it.
//! 6. [`instance/rejoin/rewind/mod.rs`](instance::rejoin::rewind): what only this node has is kept aside, and only then
//!    `pg_rewind` runs. For a clone, [`basebackup.rs`](instance::rejoin::basebackup) takes this file's place.
//!
//! A standby that runs and has stopped streaming enters this walk at its second step, from `monitor`.
//!
//! # Where are synchronous commits?
//!
//! The primary's `synchronous_standby_names` must always keep the claim on record, that every acknowledged commit is on
//! so many of these nodes. [`policy::sync`] has the guards and picks one step at a time; `agent/steps/sync/` takes it,
//! through `instance/server/sync.rs` for the setting and [`cluster::claim`] for the record. In an election,
//! [`policy/election/coverage.rs`](policy::election::coverage) refuses a promotion unless the voters cover the claim.
//! `tests/sync_model` explores these rules exhaustively.
//!
//! # How does a command make another node act?
//!
//! `operator/change.rs` simulates and sets a reloadable parameter, `settings` or `request`. Pacemaker passes it to
//! `reload-agent` or a monitor, `agent/steps/change/` acts on it, and the reply comes back through [`cluster::about`].
//!
//! # How does `status` know?
//!
//! [`survey::snapshot`] reads the CIB once, and [`cluster::scheduler`] gives copies of it to `crm_mon` and `crm_simulate`.
//! [`survey::overview`] adds what each server says over a replication connection. [`policy::overview`] turns that into
//! the next command, the forecast of `explain`, and the rules of a switchover.
//!
//! # Four words for a timeline's number
//!
//! No number may be used twice, so a promotion records the one it is about to use. It is *promised* in a file beside the
//! data directory, *reserved* in a private attribute of the other voters, and *announced* in the cluster configuration
//! where those two are not enough. A node that holds the reservation has *witnessed* that promotion.
//!
//! # Where a change goes
//!
//! | To add | Edit |
//! |---|---|
//! | a parameter | `parameters/table.rs` and the file that uses it; `make docs` then regenerates the documents |
//! | an OCF action | `ocf/action.rs` for its word and timeout, a new file in `agent/`, and `agent/mod.rs` to call it |
//! | a fact from PostgreSQL | its query in `instance/server/`, and the file that uses it |
//! | a rule of the election | `policy/election/rules.rs`, which has its tests too; only a new kind of verdict needs more |

pub mod agent;
pub mod cluster;
pub mod instance;
pub mod ocf;
pub mod operator;
pub mod parameters;
pub mod policy;
pub mod survey;
pub mod sys;
pub mod types;
