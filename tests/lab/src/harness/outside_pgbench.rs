//! pgbench behind PgBouncer on a machine of its own, so that every node may reboot. It is ended, and tells its result,
//! through the database.

use std::time::Duration;

use super::Lab;
use super::machine::Machine;
use super::operator::assert_says;
use super::pgbouncer::Pgbouncer;
use crate::error::Result;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);

/// $0 has the programs, and $1 is PgBouncer. pgbench exits with 2 if any client has had an error. In its log, a
/// transaction that has failed has a word in the place of its time.
const RUN: &str = r#"export PATH=$0:$PATH PGHOST=$1 PGPORT=6432 PGUSER=postgres PGPASSWORD=pooled PGCONNECT_TIMEOUT=2
    cd "$(mktemp -d)"; exec >/dev/null 2>&1
    until psql -Xc select; do sleep 0.2; done
    pgbench --no-vacuum --client=8 --rate=80 --time=3600 --log >told 2>&1 &
    until psql -Xc 'table pgbench_result'; do sleep 1; done
    kill -ALRM $!; wait $!; code=$?
    counts=$(awk '$3 !~ /^[0-9]/ { failed++ } $3 - $7 > longest { longest = $3 - $7 }
        END { printf "%d transactions, %d failed, the longest took %d ms", NR, failed, longest / 1000 }' pgbench_log.*)
    echo "insert into pgbench_result values (:'result', :'told')" |
        psql -X -v result="$counts, exit code $code" -v told="$(cat told)"
    sleep 3600"#;

impl Lab {
    /// Does the work under that load. No transaction may fail, and no connection may be dropped.
    pub(crate) fn under_outside_pgbench(
        &self,
        pooler: &Pgbouncer<'_>,
        work: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.fill_pgbench(1)?;
        let programs = self.plan.bindir().display().to_string();
        let _machine = Machine::start(&["bash", "-c", RUN, &programs, pooler.address()])?;
        self.wait_for_transactions(50)?;
        work()?;
        self.wait_for_transactions(50)?;

        let primary = self.primary()?;
        self.sql(&primary, "create table pgbench_result (result text, told text)")?;
        wait::until_true("pgbench's result", LIMIT, || Ok(!self.sql(&primary, "table pgbench_result")?.is_empty()))?;
        let stored = self.sql(&primary, "select count(*) from pgbench_history")?;
        let wanted = [&format!("{stored} transactions, 0 failed")[..], "exit code 0|"];
        assert_says(&self.sql(&primary, "table pgbench_result")?, &wanted)?;
        self.remark(self.sql(&primary, "select result from pgbench_result")?);
        self.sql(&primary, "drop table pgbench_result")?;
        self.drop_pgbench()
    }
}
