# A release: portable binaries and their packages. The top Makefile runs this through `in-root`.

SHELL = /bin/bash
.SHELLFLAGS = -euo pipefail -c
export CARGO_TARGET_DIR = /build/target
OUT = /build/packages
PACKED = amd64 arm64
FOREIGN = arm64 ppc64el s390x

# Each of Debian's architectures as Rust names it, as rpm and qemu do, and the oldest glibc. Zig links against that.
amd64 = x86_64 x86_64 2.28
arm64 = aarch64 aarch64 2.28
# Zig's unwinder wants the functions for IEEE long doubles.
ppc64el = powerpc64le ppc64le 2.34
s390x = s390x s390x 2.28
TRIPLE = $(word 1,$($*))-unknown-linux-gnu
MACHINE = $(word 2,$($*))
GLIBC = $(word 3,$($*))
BUILT = $(CARGO_TARGET_DIR)/$(TRIPLE)/release
OPTIONS = --frozen --package pgbaton --target $(TRIPLE).$(GLIBC)

# The goals $(1)-ARCHITECTURE, or skipped-ARCHITECTURE where Rust's standard library for it is not installed.
goals = $(foreach it,$(2),$(if $(wildcard /opt/rust/lib/rustlib/$(word 1,$($(it)))-unknown-linux-gnu),$(1),skipped)-$(it))
skipped-%:
	@echo "make: SKIPPED $*; it needs: rustup target add $(TRIPLE)" >&2

.PHONY: packages no-packages check dist test-dist cross
packages: no-packages $(call goals,packages,$(PACKED))
	cd $(OUT) && sha256sum -- * >SHA256SUMS

no-packages:
	rm -rf $(OUT)

.PRECIOUS: binary-%
binary-%:
	cargo auditable zigbuild --release $(OPTIONS)
	@needs=$$(readelf --version-info $(BUILT)/pgbaton | grep -o 'GLIBC_[^ )]*' | sort -V | tail -n 1); \
	printf '%s\n' $$needs GLIBC_$(GLIBC) | sort -VC || { echo "the binary for $* needs $$needs" >&2; exit 1; }

packages-%: binary-%
	mkdir -p $(BUILT)/doc
	auditable2cdx $(BUILT)/pgbaton >$(BUILT)/doc/sbom.cdx.json
	packaging/release/notices $(TRIPLE) >$(BUILT)/doc/THIRD-PARTY
	packaging/pack deb $* $(BUILT) $(OUT)
	packaging/pack rpm $(MACHINE) $(BUILT) $(OUT)
	cp $(BUILT)/doc/sbom.cdx.json $(OUT)/pgbaton_$*.cdx.json

check:
	tests/release/packages $(OUT)

# For a distribution's builders, which have no network.
NAME = pgbaton-$(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
dist:
	rm -rf /build/dist && mkdir -p /build/dist /tmp/$(NAME)/.cargo
	cp -r *.toml *.md Cargo.lock LICENSE Makefile docs ocf packaging pcs-examples src tests /build/vendor /tmp/$(NAME)
	sed 's|/build/||' /build/.cargo/config.toml >/tmp/$(NAME)/.cargo/config.toml
	packaging/release/notices x86_64-unknown-linux-gnu >/tmp/$(NAME)/THIRD-PARTY
	tar --create --gzip --file /build/dist/$(NAME).tar.gz --directory /tmp --sort=name --mode=u=rwX,go=rX \
		--mtime=@$$(dpkg-parsechangelog -l packaging/debian/changelog -S Timestamp) $(NAME)

test-dist: dist
	tests/release/from-source /build/dist/$(NAME).tar.gz

cross: $(call goals,cross,$(FOREIGN))

# The other rooms' tests are about this kernel's processes and files, which an emulator does not show as they are.
cross-%: export QEMU_LD_PREFIX = /usr/$(word 1,$($*))-linux-gnu
cross-%: binary-% binary-amd64
	tests/release/emulated qemu-$(MACHINE) $(BUILT)/pgbaton $(CARGO_TARGET_DIR)/x86_64-unknown-linux-gnu/release/pgbaton
	CARGO_PROFILE_DEV_DEBUG=0 cargo-zigbuild test $(OPTIONS) --config 'target.$(TRIPLE).runner="qemu-$(MACHINE)"' --lib -- \
		--quiet policy:: types:: parameters:: ocf:: cluster:: instance::wal::
