//! The command line, and what each word of it does.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::cluster::build::{self, Wish};
use crate::cluster::node_shell::check_on;
use crate::cluster::sites;
use crate::error::Result;
use crate::harness::{self, Lab};
use crate::image::Root;
use crate::lock::Lock;
use crate::node::power_cut::Disks;
use crate::plan::Plan;
use crate::profile::Profile;
use crate::{bench, campaign, demo, node, package, paths, sandbox, scenario, switch};

/// A real Pacemaker cluster on one machine: namespaces for nodes, a power switch for fencing.
#[derive(Debug, Parser)]
#[command(name = "lab")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub command: Order,
}

#[derive(Debug, Args)]
pub(crate) struct WishArgs {
    /// Names of the nodes, parted by commas
    #[arg(long, value_delimiter = ',')]
    nodes: Option<Vec<String>>,
    /// The cluster definition of pcs-examples/ to run, without .sh, instead of that of pgbaton create
    #[arg(long, default_value = build::USUAL_EXAMPLE)]
    example: String,
    /// The resource agent to run
    #[arg(long, default_value = "ocf:pgbaton:postgresql")]
    agent: String,
    /// What the cluster is like: plain, defaults, debian, careful, two-nodes, second-site, or choices like slots=yes,rejoin=clone
    #[arg(long, default_value = "plain")]
    profile: Profile,
    /// The agent's package, which every node installs
    #[arg(long, value_name = "DEB")]
    install: Option<PathBuf>,
    /// Boot the nodes with systemd
    #[arg(long)]
    systemd: bool,
    /// Fence by SBD, with watchdogs alone
    #[arg(long)]
    sbd: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Order {
    /// Build the cluster and leave it up
    Up {
        /// Only boot machines that have neither a database nor a cluster; the package is put into /root
        #[arg(long)]
        bare: bool,
        #[command(flatten)]
        wish: WishArgs,
    },
    /// Show nodes, power, cables and crm_mon
    Status,
    /// Run a command on a node
    Exec {
        node: String,
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Take a node's power
    PowerOff {
        node: String,
        /// Keep it off until power-on, even if fencing resets it
        #[arg(long)]
        stay: bool,
    },
    /// Give a node power
    PowerOn {
        node: String,
        /// Boot without corosync and Pacemaker
        #[arg(long)]
        no_services: bool,
    },
    /// Cut a node from the network
    Cut { node: String },
    /// Connect a node to the network again
    Heal { node: String },
    /// Freeze all processes of a node
    Freeze { node: String },
    /// Thaw a frozen node
    Thaw { node: String },
    /// Show crm_mon
    CrmMon,
    /// Run the writing client for some seconds, and report
    Client {
        #[arg(long, default_value_t = 10)]
        seconds: u64,
    },
    /// A switchover and the loss of the primary's node under a writing client, with crm_mon before and after
    Demo(WishArgs),
    /// A swap of two sites, the loss of one and the way back, under a writing client
    DemoSites(WishArgs),
    /// Show which issues of status the scenarios have provoked, and whose command they have typed
    Advice,
    /// Write what the scenarios' commands have last printed into the manual's transcripts
    Transcripts {
        /// Only show the names of those scenarios
        #[arg(long)]
        list: bool,
    },
    /// Run the named scenarios, or all
    Scenario {
        /// Show the names
        #[arg(long)]
        list: bool,
        #[command(flatten)]
        choice: scenario::Choice,
        #[command(flatten)]
        wish: WishArgs,
    },
    /// Measure this agent beside two others, Patroni and an agent that does nothing
    Bench(bench::BenchArgs),
    /// Print the tables and draw the charts of a benchmark again, from its bench.json
    BenchReport(bench::ReportArgs),
    /// Random faults against the cluster, one or two at a time, with clients and a checker
    Campaign(campaign::CampaignArgs),
    /// Random faults against two sites, with swaps and activations
    CampaignSites {
        #[arg(long, default_value_t = 1)]
        seed: u64,
        #[arg(long, default_value_t = 30)]
        faults: usize,
        #[command(flatten)]
        wish: WishArgs,
    },
    /// The results of campaigns together: seeds joined, agents side by side
    CampaignReport(campaign::ReportArgs),
    /// Collect campaigns in target/lab/campaign/ledger, and print their totals
    CampaignLedger(campaign::LedgerArgs),
    /// Remove every trace of the lab except the root image
    Down,
    /// Run a command as root in a throw-away system on top of the root image
    Sandbox {
        /// The image
        #[arg(long, value_enum, default_value = "nodes")]
        root: Root,
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<String>,
    },
    #[command(hide = true)]
    SandboxInit {
        #[arg(long, value_enum)]
        root: Root,
        #[arg(last = true)]
        command: Vec<String>,
    },
    #[command(hide = true)]
    BenchAgent(bench::AgentArgs),
    #[command(hide = true)]
    BenchStub(bench::StubArgs),
    #[command(hide = true)]
    PowerSwitch,
    #[command(hide = true)]
    NodeBoot(BootArgs),
    #[command(hide = true)]
    NodeInit(BootArgs),
    #[command(hide = true)]
    NodeSyslog,
}

#[derive(Debug, Args)]
pub(crate) struct BootArgs {
    node: String,
    #[arg(long, conflicts_with = "no_services")]
    services: bool,
    #[arg(long)]
    no_services: bool,
}

pub(crate) fn obey(order: Order) -> Result<ExitCode> {
    paths::refuse_bad_name()?;
    match order {
        Order::Up { bare: false, wish } => up(wish)?,
        Order::Up { bare: true, wish } => up_bare(&wish.try_into()?)?,
        Order::Status => status()?,
        Order::Exec { node, command } => return node::enter::exec(&node, &command),
        Order::PowerOff { node, stay } => power_off(&node, stay)?,
        Order::PowerOn { node, no_services } => power_on(&node, no_services)?,
        Order::Cut { node } => say(&format!("cut {node}"))?,
        Order::Heal { node } => say(&format!("heal {node}"))?,
        Order::Freeze { node } => switch::group(&node)?.freeze()?,
        Order::Thaw { node } => say(&format!("thaw {node}"))?,
        Order::CrmMon => print!("{}", crm_mon()?),
        Order::Client { seconds } => client(Duration::from_secs(seconds))?,
        Order::Demo(wish) => {
            let _lock = Lock::take()?;
            demo::show(&wish.try_into()?)?;
        }
        Order::DemoSites(wish) => {
            let _lock = Lock::take()?;
            demo::show_sites(&wish.try_into()?)?;
        }
        Order::Transcripts { list: true } => {
            crate::transcripts::scenarios()?.iter().for_each(|name| println!("{name}"))
        }
        Order::Transcripts { list: false } => crate::transcripts::write_into_manual()?,
        Order::Advice => return scenario::report_advice(),
        Order::Scenario { list: true, choice, .. } => scenario::list(&choice)?,
        Order::Scenario { choice, wish, .. } => {
            let _lock = Lock::take()?;
            return scenario::run(&choice, &wish.try_into()?);
        }
        Order::Bench(args) => {
            let _lock = Lock::take()?;
            return bench::run(&args);
        }
        Order::Campaign(args) => {
            let _lock = Lock::take()?;
            return campaign::run(&args);
        }
        Order::CampaignSites { seed, faults, wish } => {
            let _lock = Lock::take()?;
            campaign::sites::run(&wish.try_into()?, seed, faults)?;
        }
        Order::CampaignReport(args) => campaign::compare(&args)?,
        Order::CampaignLedger(args) => campaign::enter(&args)?,
        Order::BenchReport(args) => bench::redraw(&args)?,
        Order::BenchAgent(args) => bench::measure_agent(&args)?,
        Order::BenchStub(args) => bench::become_agent(&args)?,
        Order::Down => down()?,
        Order::Sandbox { root, command } => return sandbox::sandbox(root, &command),
        Order::SandboxInit { root, command } => return sandbox::init(root, &command),
        Order::PowerSwitch => switch::serve()?,
        Order::NodeSyslog => node::syslog::serve(node::systemd::SYSLOG_SOCKET)?,
        Order::NodeBoot(boot) => return node::boot::boot(&boot.node, boot.services),
        Order::NodeInit(boot) => return node::init::init(&boot.node, boot.services),
    }
    Ok(ExitCode::SUCCESS)
}

fn up(wish: WishArgs) -> Result<()> {
    let _lock = Lock::take()?;
    if wish.example == sites::EXAMPLE {
        harness::sites::build_anew(&wish.try_into()?)?;
    } else {
        build::up(&wish.try_into()?)?;
        Lab::attach()?.wait_for_primary()?;
    }
    print!("{}", crm_mon()?);
    Ok(())
}

fn up_bare(wish: &Wish) -> Result<()> {
    let _lock = Lock::take()?;
    build::up_bare(wish)?;
    for node in &wish.nodes {
        let deb = wish.install.as_deref().map(|deb| package::bring(node, deb)).transpose()?;
        println!("{node} is bare{}", deb.map(|path| format!(", and has {path}")).unwrap_or_default());
    }
    Ok(())
}

fn client(time: Duration) -> Result<()> {
    let lab = Lab::attach()?;
    let client = lab.writing_client()?;
    std::thread::sleep(time);
    print!("{}", client.stop()?);
    Ok(())
}

fn down() -> Result<()> {
    build::refuse_ordinary_users()?;
    let lock = Lock::take()?;
    build::down()?;
    lock.remove()
}

fn power_off(node: &str, stays_off: bool) -> Result<()> {
    if stays_off {
        Lab::attach()?.stays_off_after_fencing(node)?;
    }
    say(&format!("off {node}"))
}

fn power_on(node: &str, without_services: bool) -> Result<()> {
    Lab::attach()?.boots_after_fencing(node)?;
    say(&format!("{} {node}", if without_services { "on-without-services" } else { "on" }))
}

fn say(order: &str) -> Result<()> {
    println!("{}", switch::order(order)?);
    Ok(())
}

fn status() -> Result<()> {
    let plan = Plan::load()?;
    println!("example {}, agent {}, suite {}", plan.example, plan.agent, plan.suite);
    for node in &plan.nodes {
        let power = switch::order(&format!("status {}", node.name))?;
        let cut = switch::order(&format!("is-cut {}", node.name))? == "true";
        let frozen = switch::group(&node.name)?.is_frozen();
        println!(
            "{}  {}  power {power}{}{}",
            node.name,
            node.address,
            if cut { ", cut" } else { "" },
            if frozen { ", frozen" } else { "" }
        );
    }
    print!("{}", crm_mon()?);
    Ok(())
}

/// `crm_mon` as the first node sees it that can answer.
pub(crate) fn crm_mon() -> Result<String> {
    let plan = Plan::load()?;
    let mut last = Ok("no node answers\n".to_owned());
    for node in plan.cluster_nodes() {
        last = check_on(&node.name, &["crm_mon", "-1rA"]);
        if last.is_ok() {
            break;
        }
    }
    last
}

impl TryFrom<WishArgs> for Wish {
    type Error = crate::error::Error;

    fn try_from(args: WishArgs) -> Result<Self> {
        let count = if args.example.contains("two-nodes") { 2 } else { 3 };
        let names = || (1..=count).map(|number| format!("srv{number}")).collect();
        Ok(Self {
            nodes: args.nodes.unwrap_or_else(names),
            example: args.example,
            agent: args.agent,
            version: None,
            install: paths::whole(args.install.as_deref())?,
            checksums: true,
            clocks: false,
            systemd: args.systemd,
            sbd: args.sbd,
            disks: Disks::chosen(),
            profile: args.profile,
        })
    }
}
