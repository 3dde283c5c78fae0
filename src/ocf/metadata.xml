<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="postgresql" version="0.1.0">
<version>1.1</version>
<longdesc lang="en">
PostgreSQL streaming replication as a promotable clone. Every instance is started as a standby; Pacemaker
promotes one of them, and before it does so the nodes compare how far their WAL reaches: a node that lacks
what another one has is not promoted. Quorum, fencing, membership and the virtual address stay with
Pacemaker and Corosync.

The clone needs the meta attributes promotable=true, notify=true and promoted-max=1. Every instance needs
primary_conninfo with application_name equal to its node's name, recovery_target_timeline=latest and
hot_standby=on. Parameters have the names, meanings and defaults of ocf:heartbeat:pgsqlms.
</longdesc>
<shortdesc lang="en">PostgreSQL primary and standbys, elected by WAL position</shortdesc>
<parameters>
<parameter name="system_user" unique="0" required="0">
<longdesc lang="en">Operating system user that owns the instance. PostgreSQL's programs run as this user.</longdesc>
<shortdesc lang="en">Owner of the instance</shortdesc>
<content type="string" default="postgres"/>
</parameter>
<parameter name="bindir" unique="0" required="0">
<longdesc lang="en">Directory of PostgreSQL's programs: postgres, pg_ctl, pg_controldata. On Debian for instance /usr/lib/postgresql/15/bin.</longdesc>
<shortdesc lang="en">Directory of PostgreSQL's programs</shortdesc>
<content type="string" default="/usr/bin"/>
</parameter>
<parameter name="pgdata" unique="1" required="0">
<longdesc lang="en">Directory of the instance, as "postgres -D" gets it: the data directory, or the directory of postgresql.conf when datadir is set.</longdesc>
<shortdesc lang="en">Directory of the instance</shortdesc>
<content type="string" default="/var/lib/pgsql/data"/>
</parameter>
<parameter name="datadir" unique="1" required="0">
<longdesc lang="en">The data directory, when data_directory in postgresql.conf says another one than pgdata. Otherwise leave it unset.</longdesc>
<shortdesc lang="en">Data directory, when it is not pgdata</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="pghost" unique="0" required="0">
<longdesc lang="en">Directory of the Unix socket, or the host, through which the agent talks to the instance.</longdesc>
<shortdesc lang="en">Socket directory or host</shortdesc>
<content type="string" default="/var/run/postgresql"/>
</parameter>
<parameter name="pgport" unique="0" required="0">
<longdesc lang="en">Port of the instance.</longdesc>
<shortdesc lang="en">Port</shortdesc>
<content type="integer" default="5432"/>
</parameter>
<parameter name="pguser" unique="0" required="0">
<longdesc lang="en">Role for the agent's SQL; by default the name of the system user. A role with pg_monitor is enough; with a superuser, or with pg_checkpoint from PostgreSQL 15 on, the agent also asks for a checkpoint before a switchover, which shortens it.</longdesc>
<shortdesc lang="en">Role for the agent's SQL</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="pgdatabase" unique="0" required="0">
<longdesc lang="en">Database for the agent's SQL. The agent stores nothing in it.</longdesc>
<shortdesc lang="en">Database for the agent's SQL</shortdesc>
<content type="string" default="postgres"/>
</parameter>
<parameter name="maxlag" unique="0" required="0">
<longdesc lang="en">Bytes that a standby may be behind the primary and still have a promotion score. 0 is without a limit.</longdesc>
<shortdesc lang="en">Bytes of lag that exclude a standby</shortdesc>
<content type="integer" default="0"/>
</parameter>
<parameter name="start_opts" unique="0" required="0">
<longdesc lang="en">Additional options for the server, for instance "-c config_file=/etc/postgresql/15/main/postgresql.conf". Quotes group words; nothing is expanded.</longdesc>
<shortdesc lang="en">Options for the server</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="election_timeout" unique="0" required="0">
<longdesc lang="en">Seconds that a promotion waits for a present standby that cannot tell its position, because it does not answer or its WAL cannot be read. After that it is left out of the election, and the log names it and what it may hold; but one that is known to have more is not left out: then a person decides. The time is kept over several attempts. A standby that is still replaying tells its position.</longdesc>
<shortdesc lang="en">Seconds to wait for a standby without a position</shortdesc>
<content type="integer" default="60"/>
</parameter>
<parameter name="rejoin" unique="0" required="0">
<longdesc lang="en">What becomes of an instance that cannot follow the primary. "none": it is refused, with the reason and the cure. "rewind": one that has WAL which the primary's history does not is rewound by pg_rewind, after that WAL was kept aside beside the data directory. "clone": what cannot be rewound, and an instance that is too far behind or empty, is made anew by pg_basebackup, after the old directory was renamed, and with it pg_wal and tablespaces that are links to directories elsewhere; with an empty directory the node waits until there is a primary. Connections are made as primary_conninfo says; pgbaton-rejoin(7) lists the rights that its role needs.</longdesc>
<shortdesc lang="en">What becomes of an instance that cannot follow: none, rewind or clone</shortdesc>
<content type="string" default="rewind"/>
</parameter>
<parameter name="keep_aside" unique="0" required="0">
<longdesc lang="en">How many directories with what was kept aside may be beside the data directory. When there are more, the agent removes those that it made, first those without a commit that the primary lacks, then the oldest, with the WAL and the tablespaces elsewhere that it moved aside with them.</longdesc>
<shortdesc lang="en">Number of kept-aside directories</shortdesc>
<content type="integer" default="3"/>
</parameter>
<parameter name="slots" unique="0" required="0">
<longdesc lang="en">Whether the agent keeps a physical replication slot for every other node on every node, named pgbaton_ and the node's name, so that a node that was away finds the WAL it needs, also after a promotion. auto: where max_slot_wal_keep_size (PostgreSQL 13 and newer) bounds what a slot can retain. yes: everywhere; without that bound a slot is given up before the WAL volume is full. no: nowhere, and the agent's slots are removed. The role for the agent's SQL needs to be a superuser: it creates slots and sets primary_slot_name where that is empty.</longdesc>
<shortdesc lang="en">Keep replication slots: auto, yes or no</shortdesc>
<content type="string" default="auto"/>
</parameter>
<parameter name="degraded" unique="0" required="0">
<longdesc lang="en">Whether a monitor operation with OCF_CHECK_LEVEL=10 answers 190 (degraded) or 191 (degraded, promoted) with the reason for a standby that does not stream, is paused, has diverged or is being rewound or cloned, and for a primary with fewer streaming standbys than other nodes have an instance. "report": it does, once two monitors in a row have seen it. Pacemaker 2.1.0 and newer takes these answers for successes and lists them under "Failed Resource Actions"; the agent removes them there when the reason is gone. "hide": only the node attribute RESOURCE-state shows it. The plain monitor never gives these answers: Pacemaker does not start a monitor again that was cancelled, by maintenance mode for instance, while such an answer of it is listed.</longdesc>
<shortdesc lang="en">Degraded states in deep monitors: report or hide</shortdesc>
<content type="string" default="report"/>
</parameter>
<parameter name="follow" unique="0" required="0">
<longdesc lang="en">Whom the standbys follow. "conninfo": whom primary_conninfo names, for instance a virtual address; the agent leaves it as it is. "promoted": the promoted node; after a promotion each standby's primary_conninfo gets that node as its host, by ALTER SYSTEM and a reload, and nothing else in it changes but a hostaddr, which is removed, and surplus ports. The host is the node's name, or the value of its node attribute pgbaton-RESOURCE-address. This needs PostgreSQL 13 or newer and a role that may set primary_conninfo: a superuser, or from PostgreSQL 15 on one with pg_monitor, ALTER SYSTEM on that parameter and EXECUTE on pg_reload_conf(). Passwords belong in a password file then: PostgreSQL logs the new value of a setting that it reads anew.</longdesc>
<shortdesc lang="en">Whom the standbys follow: conninfo or promoted</shortdesc>
<content type="string" default="conninfo"/>
</parameter>
<parameter name="recovery_template" unique="0" required="0">
<longdesc lang="en">Deprecated. It was the template of recovery.conf, which PostgreSQL 12 and newer do not read; this agent supports only those. validate-all and start refuse it when it is set.</longdesc>
<shortdesc lang="en">Deprecated: must not be set</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="60s"/>
<action name="stop" timeout="60s"/>
<action name="promote" timeout="60s"/>
<action name="demote" timeout="120s"/>
<action name="monitor" depth="0" timeout="10s" interval="2s" role="Promoted"/>
<action name="monitor" depth="0" timeout="10s" interval="10s" role="Unpromoted"/>
<action name="notify" timeout="60s"/>
<action name="meta-data" timeout="5s"/>
<action name="validate-all" timeout="20s"/>
</actions>
</resource-agent>
