//! What this node runs on.

use crate::policy::setup::corosync::Machine;
use crate::sys::{Deadline, Program, read_text};

/// How the firmware names AWS, Google Cloud and Azure, whose vendor is that of any Hyper-V.
const CLOUDS: [(&str, &str); 3] = [
    ("sys_vendor", "Amazon EC2"),
    ("product_name", "Google Compute Engine"),
    ("chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77"),
];

/// In doubt it is virtual.
pub fn kind(deadline: Deadline) -> Machine {
    let is_named = |(file, name): &(&str, &str)| {
        read_text(format!("/sys/class/dmi/id/{file}")).is_ok_and(|text| text.trim() == *name)
    };
    if CLOUDS.iter().any(is_named) {
        return Machine::Cloud;
    }
    let found = Program::new("systemd-detect-virt").arg("--vm").output(deadline);
    if found.is_ok_and(|it| it.stdout.trim() == "none") { Machine::Physical } else { Machine::Virtual }
}
