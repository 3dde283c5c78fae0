# All tests that need no cluster. Those that need root or PostgreSQL run in the lab's sandbox.
#
#   SHORT=1           leaves out the tests that are marked #[ignore = "long"]
#   ONLY=PACKAGE      leaves out the workspace's other packages
#   SUBJECT="a b"     runs only those of tests/servers: election, rejoin, sync, slots, lifecycle, operator,
#                     or a part of one, such as rejoin::tablespaces or slots::NAME_OF_A_TEST
#   THREADS=N         runs so many of tests/servers at a time
#   COMPUTED=1        leaves out what test-computing runs

# These tests wait much of their time.
THREADS ?= $(shell echo $$(($$(nproc) * 2)))
CARGO_TEST = $(CARGO) test --locked --no-fail-fast $(ONLY:%=--package %)
SANDBOX_RUNNER = --config 'target."cfg(unix)".runner=["$(abspath $(LAB))","sandbox","--"]'
# The sandbox has neither control groups nor nft, so these run outside of it.
HOST_TESTS = sys::cgroup:: instance::tickle::
LONG_TESTS = $(if $(SHORT),,--include-ignored)
# Without the colons, "sync" would match every test that has the word in its name.
SUBJECT_FILTERS = $(foreach subject,$(SUBJECT),$(subject)$(if $(findstring ::,$(subject)),,::))
# These keep all cores busy for minutes, but have no deadline and need no sandbox.
COMPUTING = site_model sync_model mutants safety sources
# Cargo has no option that leaves a test target out, so it is asked for those that a plain `cargo test` runs.
PACKAGES_TESTED = $(if $(ONLY),.packages[] | select(.name | IN($$ARGS.positional[])),\
	.workspace_default_members[] as $$id | .packages[] | select(.id == $$id))
TEST_TARGETS = $(or $(shell $(CARGO) metadata --locked --no-deps --format-version 1 | \
	jq --raw-output '$(PACKAGES_TESTED) | .targets[] | select(.kind == ["test"] and .test).name' --args $(ONLY)),\
	$(error cargo metadata and jq have named no test target))
NOT_COMPUTING = --lib --bins $(addprefix --test ,$(filter-out $(COMPUTING),$(TEST_TARGETS)))

.PHONY: test-build test-computing
test-build:
	MAKEFLAGS= nice -n 19 $(CARGO_TEST) --quiet --no-run --package pgbaton-lab
	MAKEFLAGS= nice -n 19 $(CARGO_TEST) --quiet --no-run
	MAKEFLAGS= nice -n 19 $(CARGO_TEST) --quiet --no-run --test servers

test-computing: test-build
	MAKEFLAGS= nice -n 19 $(CARGO_TEST) --quiet $(addprefix --test ,$(filter $(COMPUTING),$(TEST_TARGETS))) -- --include-ignored
	MAKEFLAGS= nice -n 19 $(CARGO_TEST) --quiet --doc

# `cargo test` draws the same cases in every run. The property tests are among the library's unit tests.
.PHONY: test-properties
test-properties: has-cargo
	@seed=$${SEED:-$$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}; \
		echo "property tests with seed $$seed; to repeat them: make test-properties SEED=$$seed"; \
		PROPTEST_RNG_SEED=$$seed $(CARGO) test --locked --package pgbaton --lib --quiet

.PHONY: test-agent
test-agent: lab-deps lab-build
ifeq ($(SUBJECT),)
	$(if $(ONLY),,$(CARGO_TEST) --package pgbaton-lab)
	$(CARGO_TEST) $(SANDBOX_RUNNER) $(if $(COMPUTED),$(NOT_COMPUTING)) -- --include-ignored $(HOST_TESTS:%=--skip %)
	$(CARGO_TEST) --lib -- --include-ignored $(HOST_TESTS)
endif
ifeq ($(filter-out pgbaton,$(ONLY)),)
	$(CARGO_TEST) $(SANDBOX_RUNNER) --test servers -- --test-threads $(THREADS) $(LONG_TESTS) $(SUBJECT_FILTERS)
endif
