//! `pgbaton settings`: PostgreSQL's settings for all nodes, which are stored in the parameter `settings`.

mod editor;
mod show;
mod store;

use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::options::Options;
use crate::types::{SharedSettings, excerpt};

/// Show or change PostgreSQL's settings on all nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton settings set work_mem=64MB max_connections=200")]
pub struct Arguments {
    /// What to do
    #[arg(default_value = "show")]
    action: Action,
    /// NAME=VALUE for set, NAME for unset
    #[arg(value_name = "SETTING")]
    settings: Vec<String>,
    /// Check a change and show it, but do not make it
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Action {
    Show,
    Diff,
    Set,
    Unset,
    Edit,
}

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    if matches!(arguments.action, Action::Set | Action::Unset) == arguments.settings.is_empty() {
        return Err(Exit::Usage.because("set takes NAME=VALUE, unset takes NAME, and the others take nothing"));
    }
    if matches!(arguments.action, Action::Show | Action::Diff) {
        let context = Context::to_look(options, options.deadline(5))?;
        let show = if arguments.action == Action::Show { show::all } else { show::differences };
        return show(&context, &stored(&context)?).map(|exit| context.shown(exit));
    }
    let context = Context::to_change(options)?;
    let text = match arguments.action {
        Action::Edit => editor::edit(&context.definition.parameters().settings)?,
        _ => changed(stored(&context)?, arguments).map_err(|why| Exit::Usage.because(why))?.to_string(),
    };
    // The nodes get the canonical form, so that has to keep within the bound too.
    let wanted = text.parse().and_then(|wanted: SharedSettings| wanted.to_string().parse());
    store::store(&context, &wanted.map_err(|why| Exit::Usage.because(why))?, arguments.dry_run, arguments.yes)
}

fn stored(context: &Context) -> Result<SharedSettings, Error> {
    context.definition.parameters().settings.parse().map_err(|why| {
        Exit::Attention
            .because(format!("parameter settings: {why}; correct it with: {} settings edit", context.program()))
    })
}

fn changed(mut settings: SharedSettings, arguments: &Arguments) -> Result<SharedSettings, String> {
    for word in &arguments.settings {
        if arguments.action == Action::Set {
            settings.set(word)?;
        } else if !settings.unset(word) {
            return Err(format!("'{}' is not among the shared settings; pgbaton settings lists them", excerpt(word)));
        }
    }
    Ok(settings)
}
