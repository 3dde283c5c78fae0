# pgbaton: building, installing, testing, and the lab (a real Pacemaker cluster on this machine).
# `make help` prints the lines that begin with two hashes.
#
## Building
##   build            the release binary; the default
##   install          installs it, below DESTDIR and PREFIX
##   deb              a package of that binary, in target/deb (needs debhelper)
##   docs             the generated parts of docs/, the completions, the manual pages and the lab's cluster
##   man              only the manual pages, from docs/*.md (installs pandoc)
##   site             the manual as a web site with search, in target/site (installs Zensical below target)
##   site-search      types packaging/site/questions.txt into that search, in a browser (installs chromium)
##   lint             rustfmt, clippy and rustdoc; also cargo-deny, if installed
##
## Testing (root; Debian, or Ubuntu with LAB_MIRROR=URL; see tests/README.md)
##   test             real servers, and a real cluster for the README's promises
##   test-long        all tests and scenarios, upgrades and random faults; hours (needs micromamba)
##   test-agent       only the tests that need no cluster; tests/agent.mk has the options
##   test-properties  the property tests with a new seed, which is printed; SEED repeats one
##   lab-scenarios    all scenarios; SCENARIOS="a b" picks some, SHORT=1 those of make test;
##                    LABS=2 run at once, SHARDS=3/8 runs one share, RESUME=1 skips what has passed
##   transcripts      runs the scenarios that the manual has transcripts of, and rewrites those
##   lab-upgrades     upgrades a running cluster from the previous release, and downgrades it again
##   lab-faults       20 random faults of a fixed seed
##   lab-campaigns    all campaigns of make test-long, and the scenarios that only repeat others
##   campaign         random faults: SEED, FAULTS or MINUTES, AGENT, PROFILE, NODES, SYNC, SBD
##   campaign-commands  random commands in a row, at once and beside faults: SEED, COMMANDS, SYNC, PGBOUNCER
##   campaign-sites   random faults, swaps and activations of two sites: SEED, FAULTS
##   campaign-lasting faults that stay, and only the advice of status: SEED, FAULTS on each of three clusters
##   campaign-optional  a broken archive, a full /run and the like, and then a failover or a switchover: SEED, FAULTS
##   campaign-shared  commands beside other resources and forgotten constraints, on hardened machines: SEED, FAULTS
##   bench            pgbaton beside two other agents, Patroni and Pacemaker alone; EARLIER=COMMIT
##                    adds that version, SYNC=off adds sync=off, GOALS=1 runs only goals and charts
##
## Trying it (root, Debian; see tests/lab/README.md)
##   demo             a switchover and a failover of a real cluster, while a client writes
##   demo-sites       two clusters: a swap, the loss of a site, and the way back
##   lab              starts the cluster of the demo, and leaves it running
##   lab-down         removes the lab, except its cached root image
##
## Releasing (root, Debian)
##   packages         deb and rpm from glibc 2.28, in target/portable/packages; for arm64 too, if rustup has that target
##   test-packages    checks them with lintian, rpmlint and rpm, and that a second build is identical
##   test-matrix      that deb on other versions of Debian, Pacemaker and PostgreSQL; ROWS picks some
##                    (needs micromamba)
##   dist             the sources with all libraries, in target/portable/dist
##   test-dist        builds deb and rpm from those sources
##   cross            binaries for those of arm64, ppc64le and s390x that rustup has, tried under an emulator

PREFIX ?= /usr
DESTDIR ?=
CARGO ?= cargo
INSTALL ?= install

# Pacemaker looks for agents here, wherever pgbaton itself goes.
OCF_DIR = /usr/lib/ocf/resource.d/pgbaton
UNIT_DIR ?= $(PREFIX)/lib/systemd/system
# Debian's zsh looks for the completions of packages in a directory of its own.
ZSH_DIR ?= $(PREFIX)/share/zsh/$(if $(and $(filter /usr,$(PREFIX)),$(wildcard /etc/debian_version)),vendor-completions,site-functions)
TARGET = target
# Cargo's profile. Only the demos take another.
BUILD = release
LAB = $(TARGET)/$(BUILD)/lab
DEB_DIR = $(TARGET)/deb
DEB = $(DEB_DIR)/*.deb
# Options of `lab up`: --nodes a,b,c  --example NAME  --agent AGENT
LAB_OPTIONS ?=

.PHONY: build install lab-deps lab-build lab-check deb lab lab-down demo demo-sites lab-scenarios bench

# Without MAKEFLAGS cargo uses all cores, however many jobs make has.
CARGO_BUILD = MAKEFLAGS= $(NICE) $(CARGO) build --profile $(BUILD) --locked
build: has-cargo
	$(CARGO_BUILD) --package pgbaton

.PHONY: help
help:
	@sed -n 's/^## \?//p' $(firstword $(MAKEFILE_LIST))

# Pacemaker may call the agent at any moment: a name never stands for half a file.
install:
	@test -f $(TARGET)/release/pgbaton || { echo "make install: $(TARGET)/release/pgbaton is missing: run 'make build' first" >&2; exit 1; }
	$(INSTALL) -D -m 0755 $(TARGET)/release/pgbaton $(DESTDIR)$(PREFIX)/sbin/.pgbaton.new
	$(INSTALL) -D -m 0755 ocf/postgresql $(DESTDIR)$(OCF_DIR)/.postgresql.new
	sed -i 's#/usr/sbin/pgbaton#$(PREFIX)/sbin/pgbaton#' $(DESTDIR)$(OCF_DIR)/.postgresql.new
	mv -f $(DESTDIR)$(PREFIX)/sbin/.pgbaton.new $(DESTDIR)$(PREFIX)/sbin/pgbaton
	mv -f $(DESTDIR)$(OCF_DIR)/.postgresql.new $(DESTDIR)$(OCF_DIR)/postgresql
	$(INSTALL) -D -m 0644 -t $(DESTDIR)$(PREFIX)/share/man/man7 packaging/man/*.7
	$(INSTALL) -D -m 0644 -t $(DESTDIR)$(PREFIX)/share/man/man8 packaging/man/*.8
	$(INSTALL) -D -m 0644 -t $(DESTDIR)$(UNIT_DIR) packaging/systemd/*
	sed -i 's#=/usr/sbin/pgbaton#=$(PREFIX)/sbin/pgbaton#' $(DESTDIR)$(UNIT_DIR)/pgbaton-*.service
	$(INSTALL) -D -m 0644 packaging/completions/pgbaton.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/pgbaton
	$(INSTALL) -D -m 0644 -t $(DESTDIR)$(ZSH_DIR) packaging/completions/_pgbaton
	$(INSTALL) -D -m 0644 -t $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d packaging/completions/pgbaton.fish

# What a package has besides.
PACKAGE = resource-agents-pgbaton
DOC_DIR = $(DESTDIR)$(PREFIX)/share/doc/$(PACKAGE)
DOCUMENTS = README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md
.PHONY: install-packaged
install-packaged: install
	$(INSTALL) -d -m 0755 $(DESTDIR)/var/log/pgbaton
	$(INSTALL) -D -m 0644 packaging/needrestart $(DESTDIR)/etc/needrestart/conf.d/pgbaton.conf
	$(INSTALL) -D -m 0644 packaging/logrotate $(DESTDIR)/etc/logrotate.d/$(PACKAGE)
	$(INSTALL) -D -m 0644 packaging/sos $(DESTDIR)/etc/sos/extras.d/pgbaton
	$(INSTALL) -D -m 0755 -t $(DESTDIR)$(PREFIX)/libexec/pgbaton packaging/check-removal
	$(INSTALL) -D -m 0644 -t $(DOC_DIR) $(DOCUMENTS) $(or $(wildcard $(TARGET)/release/doc/*),$(wildcard THIRD-PARTY))
	$(INSTALL) -D -m 0644 -t $(DOC_DIR)/docs docs/*.md docs/*.svg
	$(INSTALL) -D -m 0644 -t $(DOC_DIR)/docs/internals docs/internals/*
	$(INSTALL) -D -m 0644 -t $(DOC_DIR)/examples packaging/examples/*
	chmod 0755 $(DOC_DIR)/examples/*.sh
	$(INSTALL) -D -m 0755 -t $(DOC_DIR)/pcs-examples pcs-examples/*

IN_ROOT = packaging/release/in-root
PORTABLE = $(TARGET)/portable
.PHONY: packages test-packages dist test-dist cross release-deps
packages: release-deps
	$(IN_ROOT) $(PORTABLE) packages

# The second build shares nothing with the first but the tools.
test-packages: packages
	$(IN_ROOT) $(PORTABLE) check
	rm -rf $(PORTABLE)-again
	$(IN_ROOT) $(PORTABLE)-again packages
	diff $(PORTABLE)/packages/SHA256SUMS $(PORTABLE)-again/packages/SHA256SUMS

dist test-dist cross: release-deps
	$(IN_ROOT) $(PORTABLE) $@

release-deps: has-cargo lab-deps has-pip

.PHONY: has-pip
has-pip:
	@python3 -m pip --version >/dev/null 2>&1 || { $(APT_INSTALL) python3-pip; }

# Programs that the lab needs on the machine itself. None of them brings a service.
APT_INSTALL = apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends
lab-deps: lab-check
	@(command -v mmdebstrap && command -v ip && command -v pkill && command -v dh && command -v mkfs.ext4 && command -v xfs_io && command -v vde_switch && command -v wirefilter && command -v nft && command -v jq && \
		$(if $(LAB_MIRROR),test -e /usr/share/keyrings/debian-archive-keyring.gpg,apt-get indextargets | grep '^Origin: Debian')) >/dev/null || \
		{ $(APT_INSTALL) mmdebstrap iproute2 nftables procps e2fsprogs xfsprogs vde-switch vde-wirefilter jq debhelper debian-archive-keyring; }

lab-build: has-cargo
	$(CARGO_BUILD) --package pgbaton-lab

# All that a cluster needs. Installing packages keeps at most one core busy, so a build runs beside it.
# The image takes longest and cannot use a second core, so that build gives way to it.
.PHONY: lab-ready lab-image
lab-ready: lab-check has-cargo
	@$(MAKE) --no-print-directory --jobs=2 lab-deps lab-build
	@$(MAKE) --no-print-directory --jobs=2 lab-image deb NICE=nice

lab-image:
	@$(LAB) sandbox -- true
	$(if $(LAB_LAYER),@LAB_PG=$(LAB_LAYER) $(LAB) sandbox -- true)

# A package of `make build`'s binary, for machines like this one. The lab's nodes install it.
PACK = packaging/pack deb "$$(dpkg --print-architecture)"
deb: build
	@rm -rf $(DEB_DIR)
	$(PACK) $(TARGET)/$(BUILD) $(DEB_DIR) >/dev/null

.PHONY: test test-long lint
# The scenarios wait much of their time, so the other tests are compiled beside them, and the model checkers run there.
test: export LAB_LAYER = 15+17-servers
test: lab-ready
	@$(MAKE) --no-print-directory --keep-going --jobs $(SHARD_TARGETS) test-computing SHORT=1
	@$(MAKE) --no-print-directory test-agent SHORT=1 COMPUTED=1

test-long: lab-ready
	@command -v micromamba >/dev/null || echo "make: micromamba is missing: the scenarios with other versions of PostgreSQL will fail" >&2
	@$(MAKE) --no-print-directory test-agent
	@$(MAKE) --no-print-directory test-properties
	@$(MAKE) --no-print-directory lab-scenarios
	@$(LAB) advice
	@$(MAKE) --no-print-directory lab-campaigns

.PHONY: lab-campaigns
lab-campaigns:
	@$(MAKE) --no-print-directory lab-scenarios LAB_OPTIONS=--repetitions UPGRADES=
	@$(MAKE) --no-print-directory lab-faults
	@$(MAKE) --no-print-directory campaign-commands SEED=51 SYNC=on PGBOUNCER=1
	@$(MAKE) --no-print-directory campaign-commands SEED=52 SYNC=off
	@$(MAKE) --no-print-directory campaign-sites SEED=1 FAULTS=30
	@$(MAKE) --no-print-directory campaign-optional SEED=1
	@$(MAKE) --no-print-directory campaign-shared SEED=1
	@for nodes in 2 3 5; do $(MAKE) --no-print-directory campaign AGENT=pgbaton PROFILE=drawn NODES=$$nodes SEED=4$$nodes FAULTS=40 MINUTES= || exit 1; done
	@LAB_DISKS=xfs $(MAKE) --no-print-directory campaign AGENT=pgbaton PROFILE=plain NODES= SBD=1 SYNC=on SEED=46 FAULTS=20 MINUTES=

.PHONY: test-matrix
test-matrix: packages lab-build deb
	tests/release/matrix $(PORTABLE)/packages/*_amd64.deb $(ROWS)

lint: has-cargo
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	$(CARGO) clippy --workspace --test servers --locked -- -D warnings
	RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" \
		$(CARGO) doc --locked --package pgbaton --lib --no-deps --document-private-items
	@if $(CARGO) deny --version >/dev/null 2>&1; then $(CARGO) deny --locked check licenses bans sources; \
		else echo "make lint: SKIPPED the check of licences and sources; it needs: cargo install cargo-deny" >&2; fi

.PHONY: transcripts
transcripts: lab-ready
	@$(MAKE) --no-print-directory lab-scenarios SCENARIOS="$$($(LAB) transcripts --list | xargs)"
	$(LAB) transcripts
	@$(MAKE) --no-print-directory man

.PHONY: docs man
docs: has-cargo
	PGBATON_REWRITE_DOCS=1 $(CARGO) test --locked --package pgbaton --test manual reference
	PGBATON_REWRITE_DOCS=1 $(CARGO) test --locked --package pgbaton --lib setup::sample
	$(CARGO) run --locked --package pgbaton-generate
	@$(MAKE) --no-print-directory man

man:
	@command -v pandoc >/dev/null || { $(APT_INSTALL) pandoc; }
	packaging/generate/man

SITE_TOOLS = $(TARGET)/site-tools
SITE_LIBRARIES = $(TARGET)/site-libraries
.PHONY: site site-search
site: $(SITE_TOOLS)/installed $(SITE_LIBRARIES)/installed
	rm -rf $(TARGET)/site
	$(SITE_TOOLS)/bin/python packaging/site/build $(TARGET)/site $(SITE_LIBRARIES)/node_modules
	$(SITE_TOOLS)/bin/python packaging/site/check-links $(TARGET)/site

site-search: site
	@command -v chromedriver >/dev/null || { $(APT_INSTALL) chromium chromium-driver; }
	$(SITE_TOOLS)/bin/python packaging/site/ask $(TARGET)/site

$(SITE_TOOLS)/installed: packaging/site/requirements.txt
	@python3 -c 'import ensurepip' 2>/dev/null || { $(APT_INSTALL) python3-venv; }
	python3 -m venv --clear $(SITE_TOOLS)
	$(SITE_TOOLS)/bin/python -m pip install --quiet --no-deps --only-binary :all: --requirement $<
	@touch $@

# npm only fetches them; they run in the browser.
$(SITE_LIBRARIES)/installed: packaging/site/package.json packaging/site/package-lock.json
	@command -v npm >/dev/null || { $(APT_INSTALL) npm; }
	$(INSTALL) -D -m 0644 -t $(@D) $^
	npm ci --prefix $(@D) --ignore-scripts --no-audit --no-fund
	@touch $@

lab: lab-ready
	$(LAB) up --install $(DEB) $(LAB_OPTIONS)

# Also the labs of an interrupted lab-scenarios.
lab-down: lab-build
	$(LAB) down
	@for data in $(wildcard $(TARGET)/lab/data-shard-*); do LAB_NAME=$${data##*/data-} $(LAB) down || exit 1; done

# Nothing stays up afterwards, whatever the end was.
demo demo-sites: BUILD = demo
demo demo-sites: DEB_DIR = $(TARGET)/demo/deb
# This package never leaves the machine, and its binary is large.
demo demo-sites: export DPKG_DEB_COMPRESSOR_TYPE = none
demo demo-sites:
	@$(MAKE) --no-print-directory lab-ready BUILD=$(BUILD) DEB_DIR=$(DEB_DIR)
	@status=0; $(LAB) $@ --install $(DEB) $(LAB_OPTIONS) || status=$$?; $(LAB) down; exit $$status

# EARLIER=COMMIT measures that version as well, or SYNC=off this one with sync=off; BENCH_OPTIONS are those of `lab bench`.
EARLIER_TREE = $(TARGET)/lab/earlier
bench: lab-ready has-pip $(if $(EARLIER),lab-earlier)
	$(LAB) bench --install $(DEB) $(if $(EARLIER),--earlier $(EARLIER_TREE)/*.deb) $(if $(filter off,$(SYNC)),--without-sync) \
		$(if $(GOALS),--goals) $(BENCH_OPTIONS)

.PHONY: lab-earlier
lab-earlier:
	@command -v git >/dev/null || { $(APT_INSTALL) git; }
	rm -rf $(EARLIER_TREE) && mkdir -p $(EARLIER_TREE)
	git archive $(EARLIER) | tar --extract --directory $(EARLIER_TREE)
	$(MAKE) --directory $(EARLIER_TREE) build
	ENTRY=$(EARLIER_TREE)/ocf/postgresql VERSION=0~earlier-1 $(PACK) $(EARLIER_TREE)/target/release $(EARLIER_TREE) >/dev/null

# Random faults: FAULTS=20 or MINUTES=60; SEED repeats a run, and without one it is drawn and printed first.
# AGENT=pgbaton, pgsqlms or pgsql. What the cluster is like: PROFILE=drawn (by the seed), plain, defaults, or choices like
# slots=yes,rejoin=clone; NODES=2, 3 or 5 and SYNCHRONOUS=1 override it.
# WITHOUT=load,slips,sequences,conditions makes rounds easier.
# SYNC=on, strict or off overrides the profile's sync, with SYNC_STANDBYS=1 to 4 and SYNC_METHOD=any or first.
# SBD=1 fences three nodes by watchdogs. LAB_DISKS=xfs gives the nodes another file system than ext4.
# Ends with an error when something is found.
AGENT ?= pgbaton
PROFILE ?= drawn
CAMPAIGN_OPTIONS = --agent $(AGENT) --profile $(PROFILE) $(if $(NODES),--nodes $(NODES)) $(if $(SEED),--seed $(SEED)) \
	$(if $(FAULTS),--faults $(FAULTS)) $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SYNCHRONOUS),--synchronous) \
	$(if $(WITHOUT),--without $(WITHOUT)) $(if $(SYNC),--sync $(SYNC)) \
	$(if $(SYNC_STANDBYS),--sync-standbys $(SYNC_STANDBYS)) $(if $(SYNC_METHOD),--sync-method $(SYNC_METHOD)) $(if $(SBD),--sbd)

.PHONY: campaign
campaign: lab-ready
	@status=0; $(LAB) campaign --install $(DEB) $(CAMPAIGN_OPTIONS) || status=$$?; $(LAB) down; exit $$status

# The usual cluster, unless PROFILE is given.
COMMANDS ?= 60
.PHONY: campaign-commands
campaign-commands: lab-ready
	@status=0; $(LAB) campaign --install $(DEB) --commands $(COMMANDS) --profile $(if $(filter file,$(origin PROFILE)),usual,$(PROFILE)) \
		$(if $(SEED),--seed $(SEED)) $(if $(SYNC),--sync $(SYNC)) $(if $(PGBOUNCER),--pgbouncer) $(if $(WITHOUT),--without $(WITHOUT)) \
		|| status=$$?; $(LAB) down; exit $$status

.PHONY: campaign-sites
campaign-sites: lab-ready
	@status=0; $(LAB) $@ --install $(DEB) $(if $(SEED),--seed $(SEED)) $(if $(FAULTS),--faults $(FAULTS)) || status=$$?; \
		$(LAB) down; exit $$status

# Each round wrecks its cluster, so it is a scenario of its own.
CLUSTERS ?= two two_and_a_device three
.PHONY: campaign-lasting
campaign-lasting: lab-ready
	@status=0; export LAB_SEED=$(or $(SEED),$$(date +%s)); echo "lasting faults with seed $$LAB_SEED"; \
		for round in $$(seq 0 $$(($(or $(FAULTS),16) - 1))); do echo "LAB_ROUND=$$round"; \
			LAB_ROUND=$$round $(LAB) scenario --install $(DEB) $(CLUSTERS:%=lasting_fault_of_%) || status=1; \
		done; $(LAB) down; exit $$status

.PHONY: campaign-optional
campaign-optional: lab-ready
	@status=0; export LAB_SEED=$(or $(SEED),$$(date +%s)); echo "optional faults with seed $$LAB_SEED"; \
		for round in $$(seq 0 $$(($(or $(FAULTS),30) - 1))); do echo "LAB_ROUND=$$round"; \
			LAB_ROUND=$$round $(LAB) scenario --install $(DEB) optional_fault || status=1; \
		done; $(LAB) down; exit $$status

.PHONY: campaign-shared
campaign-shared: lab-ready
	@export LAB_SEED=$(or $(SEED),$$(date +%s)); echo "a shared cluster with seed $$LAB_SEED"; \
		LAB_COMMANDS=$(or $(FAULTS),30) $(LAB) scenario --install $(DEB) commands_in_a_shared_cluster; \
		status=$$?; $(LAB) down; exit $$status

# The previous release. The scenarios that upgrade begin with it; only they need git's history. It is built once, and
# without LTO, which would take minutes.
RELEASED = a5bb09aa338583b34dc3f1be4ccf1f0ee7d4b6e5
RELEASED_TREE = $(TARGET)/lab/released-$(RELEASED)
UPGRADE_SCENARIOS = upgrade_and_downgrade upgrade_with_a_backlog sync_upgrade sync_default_upgrade \
	sync_default_upgrade_with_own_setting pgbouncer_beside_released_nodes drain_a_released_node
UPGRADES = $(if $(SCENARIOS),$(filter $(UPGRADE_SCENARIOS) sync_monitor_costs_what_it_did,$(SCENARIOS)),$(if $(SHORT),,yes))
.PHONY: lab-released
lab-released:
	@test -f $(RELEASED_TREE)/*.deb || CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
		$(MAKE) --no-print-directory lab-earlier EARLIER=$(RELEASED) EARLIER_TREE=$(RELEASED_TREE)

.PHONY: lab-upgrades
lab-upgrades:
	@$(MAKE) --no-print-directory lab-scenarios SCENARIOS="$(UPGRADE_SCENARIOS)"

# SCENARIOS="cold_start ..." runs these only, and EXCEPT leaves some out; `$(LAB) scenario --list` names them.
# Each of the SHARDS gets a lab, and all run at once: a scenario waits much of its time.
LABS ?= 2
# That one begins with Debian 12's packages, so the matrix has it.
EXCEPT ?= $(if $(SCENARIOS)$(filter bookworm,$(LAB_SUITE)),,major_upgrade_of_debians_packages)
SHARDS ?= $(addsuffix /$(LABS),$(shell seq $(LABS)))
lab-scenarios: lab-ready
	$(if $(UPGRADES),@$(MAKE) --no-print-directory lab-released)
	@$(MAKE) --no-print-directory --keep-going --jobs $(SHARD_TARGETS)

SHARD_TARGETS = $(addprefix lab-shard-,$(subst /,-of-,$(SHARDS)))
lab-shard-%:
	@status=0; export LAB_NAME=$${LAB_NAME:-shard}-$*; \
		$(LAB) scenario --install $(DEB) $(if $(UPGRADES),--released $(RELEASED_TREE)/*.deb) $(if $(SHORT),--short) \
		--shard $(subst -of-,/,$*) $(if $(RESUME),--resume) $(EXCEPT:%=--except %) $(LAB_OPTIONS) $(SCENARIOS) \
		|| status=$$?; $(LAB) down; exit $$status

# A short campaign with sync=off, of a seed that draws nearly every kind of fault. Results and evidence: target/lab/campaign/pgbaton-12
.PHONY: lab-faults
lab-faults:
	@$(MAKE) --no-print-directory campaign AGENT=pgbaton PROFILE=plain NODES= SEED=12 FAULTS=20 MINUTES= SYNCHRONOUS= SYNC=off SYNC_STANDBYS= SYNC_METHOD= WITHOUT=load,slips,sequences,conditions

.PHONY: has-cargo
has-cargo:
	@command -v $(CARGO) >/dev/null || { echo "make: cargo is missing: install a Rust toolchain (1.100 or newer)" >&2; exit 1; }

lab-check:
	@test "$$(id -u)" = 0 || { echo "make: the lab makes namespaces and mounts: run it as root" >&2; exit 1; }
	@command -v apt-get >/dev/null || { echo "make: apt-get is missing: the lab needs Debian or Ubuntu" >&2; exit 1; }
	@test -n "$$LAB_MIRROR" || grep -qx ID=debian /etc/os-release || apt-get indextargets | grep -q '^Origin: Debian' || \
		{ echo "make: apt has no archive of Debian for the lab's nodes: set LAB_MIRROR to the URL of a Debian mirror" >&2; exit 1; }
	@grep -qw overlay /proc/filesystems || modprobe overlay 2>/dev/null || { echo "make: this kernel has no overlayfs (modprobe overlay failed)" >&2; exit 1; }
	@grep -qw cgroup2 /proc/mounts || { echo "make: no cgroup2 file system is mounted: mount one with 'mount -t cgroup2 none DIR'" >&2; exit 1; }

# The target test-agent. Packages are made from a copy without tests/.
-include tests/agent.mk
