#!/bin/bash
# Watchdogs in the place of the example's fence devices, with the timeout of `pgbaton create --sbd watchdog`.
set -euo pipefail

crm_attribute --name stonith-watchdog-timeout --update 14
cibadmin --delete-all --force --xpath "//primitive[@class='stonith'] | //rsc_location[starts-with(@rsc, 'fence_')]"
# Until they have stopped, crm_verify warns of them.
crm_resource --wait --timeout 120
