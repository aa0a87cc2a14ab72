# The project's front door. `make help` lists the verbs.
# Tests mostly wait for servers, so they run in four rows beside each other, one after the other in each row. scripts/side-by-side
# tells how they get on and keeps all output in .build/test-logs.

SWIFT ?= swift
# The index is for editors, which make their own. The flag has to be the same everywhere: another one compiles all anew.
BUILD = $(SWIFT) build --disable-index-store $(BUILD_FLAGS)
# Beside Tests/XCTMain.swift SwiftPM runs Swift Testing only when it is told to; otherwise it runs nothing, and succeeds.
TEST = $(SWIFT) test --skip-build --disable-xctest --enable-swift-testing
SOURCES = Package.swift Sources Tests
# Whole clusters in two rows that take about as long.
ROW = IntegrationTests/(BadInput|BadObjects|BesideRealPatroni|InKubernetes|InThePod|WhenTheAPIServerFails)
SHORT_ROW = IntegrationTests/(AcrossSites|BackupsAcross|ChangingOver|MissedUpstream|ProblemsOf|QuorumCluster|RebuildFrom|RestoreUnder|RollingRestart|SwitchoverTo|WhenTheStore|WhenThings)
CLUSTERS = '--filter $(ROW)' '--filter $(SHORT_ROW)' '--filter IntegrationTests --skip $(ROW) --skip $(SHORT_ROW)'
STATIC = -c release --static-swift-stdlib --scratch-path .build-release -Xlinker -s

.PHONY: help charts image build build-tests release package dist dist-arm64 test-dist test-package test-machines test test-lab test-soak test-restores soak unit only integration coverage demo format lint conformance docs clean install-dependencies simulator simulate unseen histories mutations model test-kubernetes versions edges headlines bench differential upgrade

help: ## list these verbs
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-22s%s\n", $$1, $$2}' $(MAKEFILE_LIST)

install-dependencies: ## install what is missing from Debian's packages (root or sudo)
	@scripts/install-dependencies

build: ## debug build of patroni and patronictl
	$(BUILD) --product patroni
	$(BUILD) --product patronictl

# Our own modules are compiled anew: after a change of a stored property an incremental optimised build was seen to link
# objects that disagreed about the layout, and health checks answered nonsense. Without its plan SwiftPM makes the folders
# again.
release dist-arm64: export PATRONI_BUILD = $(shell git rev-list --count HEAD).$(shell git rev-parse --short HEAD)
release: ## the static, stripped program in dist/, under both its names
	rm -rf .build-release/*/release/Patroni*.build .build-release/*/release/Modules/Patroni* .build-release/release.yaml
	$(SWIFT) build $(STATIC) --product patroni
	mkdir -p dist
	cp .build-release/release/patroni dist/
	ln -f dist/patroni dist/patronictl
	@ls -l dist

package: install-dependencies release ## a Debian package for systems like this one, in dist/
	scripts/package

dist: ## the portable binary, .deb, .rpm, .tar.gz, SBOM and checksums in dist/ (needs micromamba; docs/packages.md)
	@scripts/install-sysroot .build-sysroot
	@scripts/install-dependencies --dist
	$(MAKE) release
	scripts/link-portable
	scripts/dist

dist-arm64: export CROSS_ARM64 = 1
dist-arm64: ## experimental: the same for arm64, cross-compiled on x86-64, in dist/arm64/ (needs root and qemu-user-static)
	@scripts/install-sysroot .build-arm64/sysroot
	@scripts/install-dependencies --dist
	scripts/cross-build
	scripts/link-portable
	scripts/dist

test-dist: ## the artifacts of `make dist` on Debian 11 to 13, under glibc 2.28 and with rpm (needs root)
	@scripts/install-dependencies --dist
	scripts/test-dist

test-package: release ## installs it in a clean Debian 12 and upgrades over a running cluster (needs root)
	scripts/test-package

test-machines: release ## init, join and leave on clean Debian 12 machines that die and are replaced (needs root)
	scripts/test-machines

build-tests: ## debug build of everything
	$(BUILD) --build-tests

# The tests of patronictl have a process of their own: beside simulated histories, which keep all threads busy, an embedded store
# may not answer in time.
test: install-dependencies test-lab build-tests ## all tests: rules, rooms, real PostgreSQL and etcd, beside real Patroni
	@scripts/install-consul
	@scripts/install-zookeeper
	@scripts/install-postgres 17 $${FOLDER:-/var/tmp/postgres-versions}/17 > /dev/null || echo "the major upgrade test will fail"
	scripts/side-by-side $(CLUSTERS) '--filter PatroniDCSTests|TidyTests' \
	    '--skip IntegrationTests --skip PatroniPostgresTests.(?!IsolatedRecovery) --skip PatroniDCSTests|TidyTests --skip PatroniControlTests $(SKIPPED)' \
	    '--filter PatroniControlTests|PatroniPostgresTests --skip IsolatedRecoveryTests'

test-lab: install-dependencies ## the tests of harness/lab, with real etcd and PostgreSQL
	PYTHONPATH=harness python3 -B -m unittest discover -s Tests/Lab

test-soak: install-dependencies build-tests ## fixed seeds of the soak test, as CI runs them (needs root)
	PYTHONPATH=harness python3 -B -m unittest discover -s Tests/Soak

test-restores: install-dependencies build ## random restores with Debian's oldest, current and newest pgBackRest (ROUNDS=25 each)
	scripts/test-restores --rounds $${ROUNDS:-25}
	@set -e; folder=$${FOLDER:-/var/tmp/postgres-versions}; for pair in 13:13 13:18 18:18; do \
	    scripts/install-postgres $${pair#*:} $$folder/$${pair#*:} > /dev/null; \
	    PG_BINDIR=$$(scripts/install-postgres $${pair%:*} $$folder/$${pair%:*}) PATH=$$folder/$${pair#*:}/pgbackrest:$$PATH \
	        scripts/test-restores --rounds $${ROUNDS:-25}; \
	done

soak: install-dependencies release ## real clusters under random, overlapping faults (root; SOAK='--hours 3', OLD=DIR; docs/dev/soak.md)
	@scripts/python-patroni /var/tmp/python-patroni
	scripts/soak run --build dist --patroni /var/tmp/python-patroni/bin $(if $(OLD),--previous $(OLD)) $(SOAK) \
	    --newest-postgres "$$(scripts/install-postgres 18 $${FOLDER:-/var/tmp/postgres-versions}/18)"

# One thread runs a history; the debug builds of the tests look for overlapping accesses.
SIMULATOR = .build-sim/release/patroni-simulator
BUDGET ?= 150s
HISTORIES ?= 20000

simulator: ## optimised build of the simulator
	rm -rf .build-sim/*/release/Patroni*.build .build-sim/*/release/Modules/Patroni* .build-sim/release.yaml
	$(SWIFT) build -c release --static-swift-stdlib --product patroni-simulator --scratch-path .build-sim \
	    -Xswiftc -enforce-exclusivity=unchecked

simulate: simulator ## whole clusters in virtual time, as many as fit into some minutes (BUDGET=150s); CI runs it
	$(SIMULATOR) run --once-failed --jobs 2
	$(SIMULATOR) mutations --known docs/dev/simulator.md --for 3m --jobs 2
	$(SIMULATOR) run --for $(BUDGET) --histories 4000 --jobs 2
	$(SIMULATOR) run --for 30s --histories 500 --mode successors --jobs 2
	$(SIMULATOR) run --for 30s --histories 400 --mode incidents --jobs 2
	$(SIMULATOR) run --for 30s --histories 400 --mode sites --jobs 2
	$(SIMULATOR) run --for 30s --histories 400 --mode commits --jobs 2
	$(SIMULATOR) run --for 20s --histories 400 --mode operations --jobs 2

unseen: simulator ## two minutes of histories that nobody has seen before; what fails there is news
	@first=$${FIRST:-$$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}; \
	    echo "Histories that nobody has seen before, from seed $$first on (make unseen FIRST=$$first repeats them):"; \
	    $(SIMULATOR) run --for 2m --jobs 2 --from $$first

histories: simulator ## the long evidence: HISTORIES=20000 from seed FIRST=10000001 on, MODE=brief
	$(SIMULATOR) run --once-failed --jobs 2
	$(SIMULATOR) run --histories $(HISTORIES) --from $${FIRST:-10000001} --mode $${MODE:-brief} --jobs 2

mutations: simulator ## looks for the first seed that shows each deliberate mistake, and writes them into docs/dev/simulator.md
	$(SIMULATOR) mutations --jobs 2 --write docs/dev/simulator.md

model: ## check the models of the failover, and that each deliberate mistake is found (needs Java; LARGE=1: for long)
	@scripts/model

unit: build-tests ## the tests that need no server: core, configuration, house rules
	$(TEST) --filter 'TidyTests|PatroniCoreTests|PatroniConfigurationTests'

only: build-tests ## the tests whose names match TESTS
	$(TEST) --filter '$(or $(TESTS),$(error name them: make only TESTS=LifeOfACluster))'

integration: install-dependencies build-tests ## the tests with whole clusters only
	scripts/side-by-side $(CLUSTERS)

edges: install-dependencies build-tests ## real servers in rare conditions: hung disks, slow fsync, renamed programs (EDGE=NAME: one suite)
	PATRONI_EDGES=1 scripts/side-by-side '--filter IntegrationTests/Edge$(EDGE)'

headlines: ## the situations of docs/headlines.md on real servers, some 40 minutes
	$(MAKE) edges EDGE=Headlines

versions: build-tests ## the tests with real servers on each major version of PostgreSQL (VERSIONS="17 18" TESTS=all)
	@scripts/versions

test-kubernetes: build-tests ## contract and clusters on a real API server (root; from PATH or conda-forge)
	@scripts/test-kubernetes

coverage: ## line coverage of the decisions by the core's tests, file by file; fails below 95 %
	SWIFT="$(SWIFT)" scripts/coverage

demo: install-dependencies ## show a failover (SYNC=off: asynchronous replication; DCS=etcd3: on etcd; ONCE=1: exit afterwards)
	@scripts/demo

format: ## rewrite the sources in the project's format
	$(SWIFT) format format -i -r $(SOURCES)

lint: ## swift-format, shellcheck, ruff and mypy; warnings are errors
	$(SWIFT) format lint --strict -r $(SOURCES)
	scripts/lint-scripts

IMAGE_BUILDER ?= podman
image: release ## the container image `patroni`, from dist/ (IMAGE_BUILDER=podman, buildah or docker)
	$(IMAGE_BUILDER) build -f deploy/image/Containerfile --target final-prebuilt \
	    --build-arg REVISION=$$(git rev-parse HEAD) -t patroni .

charts: ## update the chart's alert rules and render it for the tests (needs helm, or pip install helm-python-sdk)
	scripts/chart-alerts
	scripts/render-charts

conformance: release ## Patroni's acceptance suite against dist/ on every store (root; docs/dev/conformance.md)
	@scripts/conformance

differential: release ## the same questions to Patroni and to dist/ (root; docs/dev/conformance.md)
	@scripts/differential

bench: release ## everyday operations beside Patroni (docs/performance.md)
	@scripts/bench

upgrade: build ## upgrade clusters from the last release and back, on each store, under writes (OLD=DIR: its programs)
	@scripts/upgrade $(if $(DCS),--dcs $(DCS))

docs: build-tests ## rewrite what is written from the code: settings, rules, conformance
	UPDATE_DOCS=1 $(TEST) --filter 'TidyTests.(DocumentsTests|ManualTests)|HeadlineTests'
	scripts/conformance-table

clean: ## remove what was built
	rm -rf .build .build-lint .build-sysroot .build-release .build-arm64 .build-coverage dist
