//! The outages and their profiles as SVG. A chart has its own background, so it is legible on light and dark pages.

use std::collections::BTreeSet;

use super::Measure;
use super::contender::Contender;
use super::drivers::Sessions;
use super::phases::Phase;
use super::series::Series;
use super::table::{PROFILES, Table};

const WIDTH: f64 = 760.0;
const MARGIN: f64 = 16.0;
/// Where the bars begin, and the length of the longest.
const LEFT: f64 = 150.0;
const LONGEST: f64 = 525.0;
const LINE: f64 = 24.0;
/// The width of a digit within a bar, with some room.
const DIGIT: f64 = 7.5;
const INK: &str = "#1f2328";

/// A contender's outages, and what is to be said below them.
type Row<'a> = (Contender, &'a Series, String);

/// None if no outage was measured.
pub(super) fn outages(table: &Table) -> Option<String> {
    let (mut groups, contenders) = (Vec::<(String, Vec<Row<'_>>)>::new(), || table.agents.keys().copied());
    let events = [("Switchover", Measure::Switchover), ("The primary's node loses power", Measure::NodeLoss)];
    for (title, event) in events {
        let row = |contender| {
            let Sessions { slowest_ms, hanging, count, .. } = table.best_route(contender, event)?;
            let note = if *hanging > 0 { format!("and {hanging} of {count} sessions hang") } else { String::new() };
            Some((contender, slowest_ms, note))
        };
        let title = format!("{title}: the slowest session of real drivers, by the best route");
        groups.push((title, contenders().filter_map(row).collect()));
    }
    for (title, event) in events {
        let row = |contender| Some((contender, table.outages(contender, event)?, String::new()));
        groups.push((format!("{title}: an ideal client"), contenders().filter_map(row).collect()));
    }
    let row = |contender| Some((contender, table.parts(contender, Measure::NodeLoss)?, String::new()));
    groups.push(("Of that, after fencing".to_owned(), contenders().filter_map(row).collect()));

    let longest = groups.iter().flat_map(|(_, rows)| rows).map(|(_, series, _)| series.greatest()).reduce(f64::max)?;
    let mut chart = Chart::default();
    for (title, rows) in groups.iter().filter(|(_, rows)| !rows.is_empty()) {
        chart.medians(title, rows, longest);
    }
    chart.finish("Time without writes. Bars are medians, lines are ranges.")
}

/// None if no profile was taken.
pub(super) fn profiles(table: &Table) -> Option<String> {
    let groups = PROFILES.map(|(measure, title)| {
        let mut rounds = table.profiles(measure);
        // On their scale the others' phases could not be told apart.
        rounds.retain(|(contender, _)| !matches!(contender, Contender::Paf | Contender::Shell));
        (title, rounds)
    });
    let longest = groups.iter().flat_map(|(_, rounds)| rounds).map(|(_, phases)| phases.total()).reduce(f64::max)?;
    let (mut chart, mut shown) = (Chart::default(), BTreeSet::new());
    for (title, rounds) in groups.into_iter().filter(|(_, rounds)| !rounds.is_empty()) {
        chart.heading(title);
        for (contender, phases) in rounds {
            chart.row(contender);
            let mut x = LEFT;
            for (phase, ms) in &phases.0 {
                let width = ms / longest * LONGEST;
                chart.bar(x, width, colour_of(*phase));
                if width >= DIGIT * (ms.round().max(1.0).log10().floor() + 1.0) {
                    chart.text(x + width / 2.0, r#"text-anchor="middle" font-size="11""#, &format!("{ms:.0}"));
                }
                shown.insert(*phase);
                x += width;
            }
            chart.text(x + 8.0, "", &format!("{:.0} ms", phases.total()));
        }
    }
    chart.legend(&Vec::from_iter(shown));
    chart.finish("Milliseconds up to the first write, in the median round.")
}

/// Demotion is orange, promotion blue, the address green.
fn colour_of(phase: Phase) -> &'static str {
    match phase {
        Phase::PreDemote => "#ffe3bd",
        Phase::Demote => "#f28e3c",
        Phase::PostDemote => "#fbbf7d",
        Phase::StopNotifications => "#f5e663",
        Phase::AddressStop => "#b7e4b0",
        Phase::PrePromote => "#cfe6ff",
        Phase::Promote => "#539bf5",
        Phase::PostPromote => "#96c7fa",
        Phase::AddressStart => "#57b86b",
        Phase::OtherActions => "#c4a484",
        Phase::Pacemaker => "#c4c9cf",
        Phase::Client => "#d9a5ec",
    }
}

/// Drawn line by line from the top.
#[derive(Debug, Default)]
struct Chart {
    elements: Vec<String>,
    /// The baseline of the current line's text.
    y: f64,
}

impl Chart {
    /// `longest` is the time that takes the whole width.
    fn medians(&mut self, title: &str, rows: &[Row<'_>], longest: f64) {
        self.heading(title);
        for &(contender, series, ref note) in rows {
            let Some(median) = series.median() else { continue };
            let [from, middle, to] =
                [series.least(), median, series.greatest()].map(|ms| LEFT + ms / longest * LONGEST);
            self.row(contender);
            self.bar(LEFT, middle - LEFT, if contender.is_pgbaton() { "#539bf5" } else { "#c4c9cf" });
            let range = format!("M{from:.1} {}v8m0 -4H{to:.1}m0 -4v8", self.y - 8.5);
            self.elements.push(format!(r#"<path d="{range}" fill="none" stroke="{INK}"/>"#));
            self.text(to + 8.0, "", &format!("{:.2} s", median / 1000.0));
            if !note.is_empty() {
                self.y += LINE * 0.75;
                self.text(LEFT, r#"font-size="11""#, note);
            }
        }
    }

    fn legend(&mut self, phases: &[Phase]) {
        const COLUMNS: u8 = 4;
        self.y += LINE / 2.0;
        for line in phases.chunks(COLUMNS.into()) {
            self.y += LINE;
            for (phase, column) in line.iter().zip(0..COLUMNS) {
                let x = MARGIN + f64::from(column) * (WIDTH - 2.0 * MARGIN) / f64::from(COLUMNS);
                self.bar(x, 18.0, colour_of(*phase));
                self.text(x + 23.0, "", phase.title());
            }
        }
    }

    fn heading(&mut self, title: &str) {
        self.y += LINE + 10.0;
        self.text(MARGIN, r#"font-weight="bold" font-size="14""#, title);
    }

    fn row(&mut self, contender: Contender) {
        self.y += LINE;
        self.text(LEFT - 8.0, r#"text-anchor="end""#, contender.title());
    }

    fn bar(&mut self, x: f64, width: f64, colour: &str) {
        let y = self.y - 14.0;
        self.elements.push(format!(r#"<rect x="{x:.1}" y="{y}" width="{width:.1}" height="19" fill="{colour}"/>"#));
    }

    fn text(&mut self, x: f64, attributes: &str, text: &str) {
        self.elements.push(format!(r#"<text x="{x:.1}" y="{}" {attributes}>{text}</text>"#, self.y));
    }

    fn finish(mut self, caption: &str) -> Option<String> {
        if self.elements.is_empty() {
            return None;
        }
        self.y += LINE + 10.0;
        self.text(MARGIN, r#"font-size="12""#, caption);
        let (height, elements) = (self.y + MARGIN, self.elements.join("\n"));
        Some(format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">
<title>{caption}</title>
<rect width="{WIDTH}" height="{height}" rx="8" fill="white"/>
<g font-family="Helvetica, Arial, sans-serif" font-size="13" fill="{INK}">
{elements}
</g>
</svg>
"#
        ))
    }
}
