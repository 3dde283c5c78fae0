//! `lab campaign`: rounds until there are enough faults, or the time is over.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};

use super::fault::{Fault, Kind};
use super::files::{self, Files};
use super::outage::outage_ms;
use super::record::{Campaign, Finding, Round, Run, Verdict};
use super::report::Summary;
use super::round::{self, Played, Script};
use super::{Clock, checker, commands, conditions, draw, load, restore, sequences};
use crate::bench::contender::Contender;
use crate::cluster::build::Wish;
use crate::error::{Doing, Result, unexpected};
use crate::harness::conditions::Condition;
use crate::harness::machine::Machine;
use crate::harness::{Lab, full_strength};
use crate::node::power_cut::Disks;
use crate::profile::{Commits, Nodes, Profile, SyncMethod, SyncMode, SyncStandbys};
use crate::{package, paths, run};

const FAULTS: usize = 20;
/// Rounds in a row that could not be played, or made no fault: then something else is wrong.
const FRUITLESS_ROUNDS: usize = 5;
/// Whether nodes need a clock of their own is seen in so many rounds: each kind comes once in 26 faults.
const ROUNDS_LOOKED_AT: usize = 100;
/// After that many rounds the clients' table is emptied, so that looks at it stay cheap.
const ROUNDS_PER_TABLE: usize = 20;
/// A longer one is no finding, and more than any fault explains: its logs are kept.
const LONG_OUTAGE_MS: u64 = 20_000;
/// After the failures of a round were forgotten, Pacemaker looks at the resources anew.
const FORGET_LIMIT: Duration = Duration::from_secs(60);
const TOOL_LIMIT: Duration = Duration::from_secs(10);
const BUILD_DIGITS: usize = 8;
const TWO_NODES: &str = "two-nodes-qdevice";
/// The clients' looks at their rows, and the aftermath's, would read the whole table without it.
const INDEX: &str = "create index if not exists rows_by_client on lab.rows(client, n)";

#[derive(Debug, Args)]
pub(crate) struct CampaignArgs {
    /// Repeats the faults of a run; without it one is drawn
    #[arg(long)]
    seed: Option<u64>,
    /// So many faults (20 unless minutes are given)
    #[arg(long, conflicts_with = "minutes")]
    faults: Option<usize>,
    /// So many commands of administrators instead: in a row, two at once, and beside a fault
    #[arg(long, conflicts_with_all = ["faults", "only", "agent"])]
    commands: Option<usize>,
    /// One more client writes through PgBouncer, which the commands pause
    #[arg(long, requires = "commands")]
    pgbouncer: bool,
    /// No new round begins after so many minutes
    #[arg(long)]
    minutes: Option<u64>,
    /// Only rounds with faults of these kinds, parted by commas; of slips alone only these
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Kind>,
    /// Every round under one of these conditions, parted by commas
    #[arg(long, value_enum, value_delimiter = ',')]
    conditions: Vec<Condition>,
    /// The resource agent to run
    #[arg(long, value_enum, default_value = "pgbaton")]
    agent: Agent,
    /// What the cluster is like: drawn by the seed, plain, usual (plain with a drawn archive), another name, or choices like slots=yes,rejoin=clone
    #[arg(long, default_value = "drawn", value_parser = Wanted::read)]
    profile: Wanted,
    /// How many nodes, whatever the profile says: 3, 5, or 2 with a quorum device
    #[arg(long, value_enum)]
    nodes: Option<NodeCount>,
    /// Commits wait for a standby, whatever the profile says
    #[arg(long)]
    synchronous: bool,
    /// The agent's sync, whatever the profile says; a drawn profile gives up what does not go with that
    #[arg(long, value_enum)]
    sync: Option<SyncMode>,
    /// For so many standbys a commit waits then
    #[arg(long, value_enum, requires = "sync")]
    sync_standbys: Option<SyncStandbys>,
    /// Which ones: any of them, or the first
    #[arg(long, value_enum, requires = "sync")]
    sync_method: Option<SyncMethod>,
    /// SBD fences, with watchdogs alone; three nodes
    #[arg(long, conflicts_with = "nodes")]
    sbd: bool,
    /// What rounds do without, parted by commas
    #[arg(long, value_enum, value_delimiter = ',')]
    without: Vec<Extra>,
    /// The agent's package, which every node installs
    #[arg(long, value_name = "DEB")]
    install: Option<PathBuf>,
    /// Where the results go (target/lab/campaign/AGENT-SEED unless given)
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// A profile, or that one is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Drawn,
    /// The plain one, but for a drawn archive.
    Usual,
    This(Profile),
}

impl Wanted {
    fn read(text: &str) -> std::result::Result<Self, String> {
        match text {
            "drawn" => Ok(Self::Drawn),
            "usual" => Ok(Self::Usual),
            text => text.parse().map(Self::This),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NodeCount {
    #[value(name = "2")]
    Two,
    #[value(name = "3")]
    Three,
    #[value(name = "5")]
    Five,
}

/// What makes rounds harder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Extra {
    /// A load that turns the WAL over
    Load,
    /// Slips of administrators
    Slips,
    /// Faults before full strength is back
    Sequences,
    /// Slow links, disks, addresses and nodes, and storms of logins
    Conditions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Agent {
    Pgbaton,
    Pgsqlms,
    Pgsql,
}

impl Agent {
    fn name(self) -> &'static str {
        match self {
            Self::Pgbaton => "pgbaton",
            Self::Pgsqlms => "pgsqlms",
            Self::Pgsql => "pgsql",
        }
    }

    fn contender(self) -> Contender {
        match self {
            Self::Pgbaton => Contender::Pgbaton,
            Self::Pgsqlms => Contender::Paf,
            Self::Pgsql => Contender::Shell,
        }
    }
}

/// The cluster that the rounds are played in, and what was found.
struct Runner {
    wish: Wish,
    clock: Clock,
    lab: Option<Lab>,
    /// That lab's PgBouncer, if one is wanted.
    pgbouncer: Option<Machine>,
    campaign: Campaign,
    findings: Vec<Finding>,
    files: Files,
}

/// Ends with an error code when something was found.
pub(crate) fn run(args: &CampaignArgs) -> Result<ExitCode> {
    let seed = args.seed.map_or_else(draw_seed, Ok)?;
    let profile = profile(args, seed)?;
    println!("seed {seed}, profile {profile}");
    let name = format!("{}-{seed}", args.agent.name());
    let dir = args.out.clone().unwrap_or_else(|| paths::lab().join("campaign").join(name));
    let wish = wish(args, profile)?;
    let mut runner = Runner {
        clock: Clock::start(),
        lab: None,
        pgbouncer: None,
        campaign: empty(args, seed, &wish)?,
        wish,
        findings: Vec::new(),
        files: Files::create(&dir)?,
    };
    let ending = runner.play_all(args);
    runner.conclude()?;
    ending?;
    Ok(if runner.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn empty(args: &CampaignArgs, seed: u64, wish: &Wish) -> Result<Campaign> {
    let (agent, profile, nodes) = (args.agent.name().to_owned(), wish.profile, wish.nodes.clone());
    let run = this_run(wish.install.as_deref().filter(|_| args.agent == Agent::Pgbaton))?;
    Ok(Campaign { seed, agent, nodes, synchronous: profile.is_synchronous(), profile, run, rounds: Vec::new() })
}

fn this_run(install: Option<&Path>) -> Result<Run> {
    let began = run::check(Command::new("date").args(["--utc", "+%F %R"]), TOOL_LIMIT)?;
    let sum = |deb| run::check(Command::new("sha256sum").arg(package::binary(deb)?), TOOL_LIMIT);
    let sum = install.map(sum).transpose()?.unwrap_or_default();
    Ok(Run { began: began.trim().to_owned(), build: sum.chars().take(BUILD_DIGITS).collect() })
}

/// Only this agent has parameters for all of them: the others' definitions are for three plain nodes.
fn profile(args: &CampaignArgs, seed: u64) -> Result<Profile> {
    let mut profile = match (args.profile, args.agent) {
        (Wanted::This(profile), _) => profile,
        (Wanted::Drawn, Agent::Pgbaton) => Profile::draw(seed),
        (Wanted::Usual, Agent::Pgbaton) => Profile::draw_archive(seed),
        (Wanted::Drawn | Wanted::Usual, Agent::Pgsqlms | Agent::Pgsql) => Profile::default(),
    };
    if let Some(count) = args.nodes {
        profile.nodes = match count {
            NodeCount::Two => Nodes::Two,
            NodeCount::Three => Nodes::Three,
            NodeCount::Five => Nodes::Five,
        };
    }
    if args.sbd {
        profile.nodes = Nodes::Three;
    }
    if args.synchronous {
        profile.commits = Commits::Any;
    }
    let profile = with_sync(args, profile);
    match profile.clash() {
        Some(reason) => unexpected(format!("the profile {profile} cannot be had: {reason}")),
        None if args.agent != Agent::Pgbaton && !profile.is_for_any_agent() => {
            unexpected(format!("only pgbaton has a definition for the profile {profile}"))
        }
        None => Ok(profile),
    }
}

/// What was asked for by name stays as it is, and is refused when it clashes.
fn with_sync(args: &CampaignArgs, mut profile: Profile) -> Profile {
    // Only this agent has `sync`, which would hide the user's own setting.
    if args.agent != Agent::Pgbaton || args.synchronous {
        profile = profile.without_sync();
    }
    profile.sync = args.sync.unwrap_or(profile.sync);
    profile.sync_standbys = args.sync_standbys.unwrap_or(profile.sync_standbys);
    profile.sync_method = args.sync_method.unwrap_or(profile.sync_method);
    if args.profile != Wanted::Drawn || args.sync.is_none_or(|mode| mode == SyncMode::Off) {
        // A number of nodes that was asked for may leave a drawn profile no room for `sync`.
        let is_drawn_in_vain = args.profile == Wanted::Drawn && profile.clash().is_some();
        return if is_drawn_in_vain { profile.without_sync() } else { profile };
    }
    if args.nodes.is_none() && !args.sbd {
        profile.nodes = profile.enough_nodes();
    }
    profile.fitted_to_sync()
}

/// Short enough to be typed.
fn draw_seed() -> Result<u64> {
    let mut bytes = [0; 4];
    File::open("/dev/urandom")
        .and_then(|mut random| random.read_exact(&mut bytes))
        .doing(|| "draw a seed".to_owned())?;
    Ok(u64::from(u32::from_le_bytes(bytes)))
}

fn wish(args: &CampaignArgs, profile: Profile) -> Result<Wish> {
    let install = paths::whole(args.install.as_deref())?;
    let mut wish = args.agent.contender().wish(install.as_deref());
    wish.nodes = (1..=profile.nodes.count()).map(|number| format!("srv{number}")).collect();
    if profile.nodes == Nodes::Two {
        TWO_NODES.clone_into(&mut wish.example);
    }
    (wish.profile, wish.sbd, wish.disks) = (profile, args.sbd, Disks::chosen());
    Ok(wish)
}

impl Runner {
    fn play_all(&mut self, args: &CampaignArgs) -> Result<()> {
        let deadline = args.minutes.map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
        let wanted = args.commands.or(args.faults).unwrap_or(if deadline.is_some() { usize::MAX } else { FAULTS });
        let (mut made, mut fruitless) = (0, 0);
        // Programs are a little slower for it.
        self.wish.clocks =
            self.scripts(args).take(wanted.min(ROUNDS_LOOKED_AT)).any(|(_, it)| sets_a_clock(&it.faults));
        for (number, script) in self.scripts(args) {
            if made >= wanted || deadline.is_some_and(|deadline| Instant::now() > deadline) {
                break;
            }
            let lab = self.lab(number, args.pgbouncer)?;
            let pgbouncer = self.pgbouncer.as_ref().map(|machine| machine.address.as_str());
            let count = match round::play(&lab, self.clock, number, &script, pgbouncer) {
                Ok(played) => self.judge(&lab, played)?,
                Err(error) => {
                    println!("round {number}: {script:?} could not be played: {error}");
                    self.lab = None;
                    0
                }
            };
            made += count;
            fruitless = if count == 0 { fruitless + 1 } else { 0 };
            if fruitless == FRUITLESS_ROUNDS {
                return unexpected(format!("{fruitless} rounds in a row without a fault"));
            }
        }
        self.try_backup()
    }

    /// A cluster that has not healed is a finding already. One whose restore has failed is not used again.
    fn try_backup(&mut self) -> Result<()> {
        let Some(lab) = self.lab.clone().filter(|_| self.has_archive()) else { return Ok(()) };
        let Some(text) = restore::try_backup(&lab)? else { return Ok(()) };
        let round = self.campaign.rounds.last().map_or(0, |round| round.number);
        self.findings.push(Finding { round, verdict: Verdict::Lost, text });
        let dir = self.files.keep(&lab, &self.campaign, round, &self.findings)?;
        println!("    evidence: {}", dir.display());
        self.lab = None;
        Ok(())
    }

    fn has_archive(&self) -> bool {
        self.wish.profile.archive_mode().is_some() && self.campaign.agent == Agent::Pgbaton.name()
    }

    /// All that is drawn for each round that was asked for, with its number.
    fn scripts<'a>(&self, args: &'a CampaignArgs) -> impl Iterator<Item = (usize, Script)> + 'a {
        let seed = self.campaign.seed;
        let rounds: Box<dyn Iterator<Item = _>> = match args.commands {
            Some(_) => Box::new((1..).zip(commands::draw::rounds(seed))),
            None => Box::new(self.wanted_rounds(args).map(|(number, faults)| (number, (Vec::new(), faults)))),
        };
        let drawn = rounds.zip(conditions::draw(seed, self.wish.nodes.clone(), args.conditions.clone()));
        drawn.map(move |((number, (administrators, faults)), condition)| {
            let condition = condition.filter(|_| !args.without.contains(&Extra::Conditions));
            // Commands are refused for a standby that lags.
            let has_load = administrators.is_empty() && !args.without.contains(&Extra::Load);
            let drawn = if has_load { load::megabytes(seed, number, &faults) } else { 0 };
            let load_mb = condition.as_ref().map_or(drawn, |(condition, _)| condition.load(drawn));
            (number, Script { faults, administrators, load_mb, condition })
        })
    }

    /// The faults of those that were asked for, with their numbers.
    fn wanted_rounds<'a>(&self, args: &'a CampaignArgs) -> impl Iterator<Item = (usize, Vec<Fault>)> + 'a {
        (1..).zip(self.rounds(args)).filter_map(|(number, faults)| Some((number, wanted(faults, &args.only)?)))
    }

    /// What the seed draws, and how hard it is made.
    fn rounds(&self, args: &CampaignArgs) -> Box<dyn Iterator<Item = Vec<Fault>>> {
        let (seed, nodes) = (self.campaign.seed, self.wish.nodes.len());
        let mut rounds: Box<dyn Iterator<Item = Vec<Fault>>> = Box::new(draw::draw(seed, nodes));
        // The slips are this agent's promises.
        let has_slips = !args.without.contains(&Extra::Slips) && args.agent == Agent::Pgbaton;
        if has_slips {
            rounds = Box::new(sequences::with_slips(seed, nodes.saturating_sub(1), rounds));
        }
        if !args.without.contains(&Extra::Sequences) {
            rounds = Box::new(sequences::sequences(seed, rounds));
        }
        // Where commits are synchronous, the checker excuses no loss. The neighbour would need a command of its own.
        if has_slips && !self.wish.profile.is_synchronous() && !self.wish.profile.has_neighbour() {
            rounds = Box::new(sequences::with_losses(rounds));
        }
        rounds
    }

    /// The lab at full strength. Between rounds nobody puts a hand to it, unless the round before left it broken.
    fn lab(&mut self, number: usize, has_pgbouncer: bool) -> Result<Lab> {
        let mut needs_backup = self.lab.is_none();
        if !needs_backup && restore::is_archive_large()? {
            self.try_backup()?;
            needs_backup = true;
        }
        let lab = match self.lab.take() {
            Some(lab) => lab,
            None => {
                let lab = full_strength::reach(&self.wish)?;
                lab.sql(&lab.primary()?, INDEX)?;
                full_strength::wait_for(&lab, FORGET_LIMIT)?;
                self.pgbouncer = if has_pgbouncer { lab.pgbouncer_machines(&[""])?.pop() } else { None };
                lab
            }
        };
        if number.is_multiple_of(ROUNDS_PER_TABLE) {
            lab.sql(&lab.primary()?, "truncate lab.rows")?;
        }
        lab.constrain()?;
        restore::move_parts_away(&lab)?;
        if needs_backup && self.wish.profile.archive_mode().is_some() {
            restore::back_up(&lab)?;
        }
        self.lab = Some(lab.clone());
        Ok(lab)
    }

    /// Checks one round, keeps the evidence of what was found, and says how many commands or else faults it has made.
    fn judge(&mut self, lab: &Lab, played: Played) -> Result<usize> {
        let Played { round, small_volume } = played;
        let (number, typed) = (round.number, round.session.typed.len());
        let made = if typed > 0 { typed } else { round.made() };
        let is_healed = round.aftermath.healed_after.is_some();
        let has_failures = !round.aftermath.failures.is_empty();
        self.files.note(&round)?;
        let alone = self.alone(round);
        let findings = checker::check(&alone);
        for round in &alone.rounds {
            println!("round {number}: {}: {}", round.told(outage_ms(&alone, round)), verdicts(&findings));
        }
        let is_long = |round: &Round| outage_ms(&alone, round).is_some_and(|outage| outage > LONG_OUTAGE_MS);
        if !findings.is_empty() || !is_healed || alone.rounds.iter().any(is_long) {
            let dir = self.files.keep(lab, &alone, number, &findings)?;
            println!("    evidence: {}", dir.display());
        }
        self.campaign.rounds.extend(alone.rounds);
        if !is_healed || tidy_up(lab, small_volume.as_deref(), has_failures).is_err() {
            self.lab = None;
        }
        Ok(made)
    }

    fn alone(&self, round: Round) -> Campaign {
        let Campaign { seed, agent, nodes, synchronous, profile, run, .. } = &self.campaign;
        let (agent, nodes, run) = (agent.clone(), nodes.clone(), run.clone());
        Campaign { seed: *seed, agent, nodes, synchronous: *synchronous, profile: *profile, run, rounds: vec![round] }
    }

    /// Checks the whole, and writes everything.
    fn conclude(&mut self) -> Result<()> {
        self.files.finish(&self.campaign)?;
        self.findings.extend(checker::check(&self.campaign));
        files::write_report(&self.files.dir, &Summary::of(&self.campaign, &self.findings))?;
        for finding in &self.findings {
            println!("FOUND   round {}, {:?}: {}", finding.round, finding.verdict, finding.text);
        }
        let faults: usize = self.campaign.rounds.iter().map(Round::made).sum();
        let typed: usize = self.campaign.rounds.iter().map(|round| round.session.typed.len()).sum();
        let commands = if typed > 0 { format!("{typed} commands and ") } else { String::new() };
        println!(
            "{commands}{faults} faults in {} rounds, {} findings; seed {}, profile {}, results in {}",
            self.campaign.rounds.len(),
            self.findings.len(),
            self.campaign.seed,
            self.campaign.profile,
            self.files.dir.display()
        );
        Ok(())
    }
}

/// What is played of a round, if anything. A slip never has a round to itself: where slips alone are asked for, they are taken out of
/// theirs.
fn wanted(mut faults: Vec<Fault>, only: &[Kind]) -> Option<Vec<Fault>> {
    if !only.is_empty() && only.iter().all(|kind| draw::is_slip(*kind)) {
        faults.retain(|fault| only.contains(&fault.kind));
    }
    let is_wanted = only.is_empty() || faults.iter().all(|fault| only.contains(&fault.kind));
    (is_wanted && !faults.is_empty()).then_some(faults)
}

fn sets_a_clock(faults: &[Fault]) -> bool {
    faults.iter().any(|fault| fault.kind == Kind::ClockSet)
}

fn verdicts(findings: &[Finding]) -> String {
    match findings {
        [] => "nothing found".to_owned(),
        findings => findings
            .iter()
            .map(|finding| format!("{:?}: {}", finding.verdict, finding.text))
            .collect::<Vec<_>>()
            .join("; "),
    }
}

/// What is in the record is taken away: listed failures, and the small volume. No instance is touched otherwise.
fn tidy_up(lab: &Lab, small_volume: Option<&str>, has_failures: bool) -> Result<()> {
    if has_failures {
        lab.clean_up_failures()?;
    }
    if let Some(node) = small_volume {
        lab.take_wal_volume_back(node)?;
    }
    match has_failures || small_volume.is_some() {
        true => full_strength::wait_for(lab, FORGET_LIMIT),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::super::fault::Victim;
    use super::*;
    use crate::cli::{Cli, Order};

    fn profile_of(options: &str, seed: u64) -> Result<Profile> {
        let cli = Cli::try_parse_from(["lab", "campaign"].into_iter().chain(options.split_whitespace())).unwrap();
        let Order::Campaign(args) = cli.command else { panic!("no campaign") };
        profile(&args, seed)
    }

    #[test]
    fn sync_changes_a_drawn_profile_only_when_it_is_asked_for() {
        for seed in 0..50 {
            assert_eq!(profile_of("", seed).unwrap(), Profile::draw(seed));
            for options in ["--sync on --nodes 2", "--sync strict --sync-standbys 2", "--sync on --sync-method first"] {
                assert!(profile_of(options, seed).unwrap().has_sync(), "{options}, seed {seed}");
            }
        }
        let five = profile_of("--profile plain --nodes 5 --sync on --sync-standbys 2", 1).unwrap();
        assert_eq!(five.to_string(), "nodes=five,sync_standbys=2");
        assert!(profile_of("--profile role=monitor,slots=off,sync=off --sync on", 1).is_err());
        assert!(profile_of("--nodes 2 --sync on --sync-standbys 2", 1).is_err());
    }

    #[test]
    fn a_slip_can_be_played_alone_and_other_faults_as_they_are_drawn() {
        let fault = |kind| Fault { kind, victim: Victim::Primary, lasts_ms: 0, after_ms: 0, choice: 0 };
        let round = || vec![fault(Kind::Cut), fault(Kind::CleanedUp)];
        assert_eq!(wanted(round(), &[]), Some(round()));
        assert_eq!(wanted(round(), &[Kind::CleanedUp]), Some(vec![fault(Kind::CleanedUp)]));
        assert_eq!(wanted(round(), &[Kind::Cut]), None);
        assert_eq!(wanted(round(), &[Kind::Cut, Kind::CleanedUp]), Some(round()));
        assert_eq!(wanted(vec![fault(Kind::Cut)], &[Kind::CleanedUp]), None);
    }
}
