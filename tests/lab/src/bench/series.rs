//! The numbers of one round, and of several: median, least, greatest, and the ratio of two medians.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::client::Span;
use super::phases::Phases;

/// What one round gave, in milliseconds.
#[derive(Debug, Clone, Default)]
pub(super) struct Outcome {
    pub(super) whole: f64,
    /// The part that belongs to the agent: after the fencing request, or after the cluster has formed.
    pub(super) part: Option<f64>,
    /// From the old primary's last row until all standbys stream from the new one.
    pub(super) streaming: Option<f64>,
    pub(super) phases: Option<Phases>,
    /// When the outage was, or its `part`.
    pub(super) span: Option<Span>,
    /// Acknowledged rows that the new primary lacks. None for the floor, which does not replicate.
    pub(super) missing: Option<usize>,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} ms", self.whole)?;
        if let Some(part) = self.part {
            write!(f, ", of which {part:.0} ms")?;
        }
        if let Some(streaming) = self.streaming {
            write!(f, ", all stream after {streaming:.0} ms")?;
        }
        if let Some(missing @ 1..) = self.missing {
            write!(f, ", {missing} rows missing")?;
        }
        self.phases.iter().try_for_each(|phases| write!(f, "\n        {phases}"))
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Series {
    pub(super) values: Vec<f64>,
}

impl Series {
    pub(super) fn of(values: Vec<f64>) -> Self {
        Self { values }
    }

    pub(super) fn median(&self) -> Option<f64> {
        let mut sorted = self.values.clone();
        sorted.sort_by(f64::total_cmp);
        let middle = sorted.len() / 2;
        match sorted.len() {
            0 => None,
            length if length % 2 == 1 => Some(sorted[middle]),
            _ => Some(f64::midpoint(sorted[middle - 1], sorted[middle])),
        }
    }

    /// What an agent costs in the long run, when it does not do the same each time.
    pub(super) fn mean(&self) -> Option<f64> {
        let count = u32::try_from(self.values.len()).ok().filter(|count| *count > 0)?;
        Some(self.values.iter().sum::<f64>() / f64::from(count))
    }

    /// The mean with the range.
    pub(super) fn mean_text(&self) -> String {
        match self.mean() {
            None => "–".to_owned(),
            Some(mean) => format!("{mean:.1} ({:.1} to {:.1})", self.least(), self.greatest()),
        }
    }

    pub(super) fn least(&self) -> f64 {
        self.values.iter().copied().fold(f64::INFINITY, f64::min)
    }

    pub(super) fn greatest(&self) -> f64 {
        self.values.iter().copied().fold(f64::NEG_INFINITY, f64::max)
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = if self.greatest() < 100.0 { 1 } else { 0 };
        match (self.median(), self.values.len()) {
            (None, _) => write!(f, "–"),
            (Some(median), 1) => write!(f, "{median:.digits$} (one round)"),
            (Some(median), _) => {
                write!(f, "{median:.digits$} ({:.digits$} to {:.digits$})", self.least(), self.greatest())
            }
        }
    }
}

/// A measurement and its baseline, from one run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Ratio {
    pub(super) what: String,
    pub(super) measured: Series,
    pub(super) baseline: Series,
}

impl Ratio {
    pub(super) fn new(what: &str) -> Self {
        Self { what: what.to_owned(), ..Self::default() }
    }

    pub(super) fn add(&mut self, measured: f64, baseline: f64) {
        self.measured.values.push(measured);
        self.baseline.values.push(baseline);
    }
}

/// The cells of a row in Markdown.
impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} | {} | {} | ", self.what, self.measured, self.baseline)?;
        match self.measured.median().zip(self.baseline.median()) {
            Some((measured, baseline)) => write!(f, "{:.3}", measured / baseline),
            None => write!(f, "–"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_number_lies_between_the_middle_two() {
        assert_eq!(Series::of(vec![4.0, 1.0, 3.0, 2.0]).median(), Some(2.5));
        assert_eq!(Series::of(vec![5.0, 1.0, 3.0]).median(), Some(3.0));
        assert_eq!(Series::default().median(), None);
    }

    #[test]
    fn the_mean_counts_what_is_rare() {
        assert_eq!(Series::of(vec![1.0, 1.0, 1.0, 9.0]).mean(), Some(3.0));
        assert_eq!(Series::of(vec![1.0, 1.0, 1.0, 9.0]).mean_text(), "3.0 (1.0 to 9.0)");
        assert_eq!(Series::default().mean(), None);
    }

    #[test]
    fn a_ratio_is_that_of_the_medians() {
        let mut ratio = Ratio::new("ms");
        assert_eq!(ratio.to_string(), "ms | – | – | –");
        for (measured, baseline) in [(100.0, 400.0), (900.0, 500.0), (200.0, 300.0)] {
            ratio.add(measured, baseline);
        }
        assert_eq!(ratio.to_string(), "ms | 200 (100 to 900) | 400 (300 to 500) | 0.500");
    }

    #[test]
    fn it_is_shown_with_its_range() {
        assert_eq!(Series::of(vec![900.4, 800.0, 1000.0]).to_string(), "900 (800 to 1000)");
        assert_eq!(Series::of(vec![5.25]).to_string(), "5.2 (one round)");
        assert_eq!(Series::default().to_string(), "–");
    }
}
