#!/bin/bash
# A second database cluster on the same nodes: a port and a directory of its own, and no address.
set -euo pipefail

BINDIR=${BINDIR:-/usr/lib/postgresql/15/bin}
PGDATA=${PGDATA:-/var/lib/postgresql/15/neighbour}
PGPORT=${PGPORT:-5433}
AGENT=${AGENT:-ocf:pgbaton:postgresql}
# More parameters of the agent.
PARAMETERS=${PARAMETERS:-}

pcs resource create neighbour "$AGENT" bindir="$BINDIR" pgdata="$PGDATA" pgport="$PGPORT" follow=promoted $PARAMETERS \
    op start timeout=60s \
    op stop timeout=60s \
    op promote timeout=60s \
    op demote timeout=120s \
    op monitor interval=2s timeout=10s role=Promoted \
    op monitor interval=10s timeout=10s role=Unpromoted \
    op notify timeout=60s \
    meta resource-stickiness=2000 migration-threshold=5 failure-timeout=60s \
    promotable promoted-max=1 notify=true
