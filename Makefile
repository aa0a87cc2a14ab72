# `make help` lists the targets.
# The tests mostly wait for servers, so scripts/side-by-side runs them in several processes, each of which runs one test at a time.
# It keeps their output in .build/test-logs.

export SWIFT ?= swift
export BUILD_FLAGS
# Runs the tests of a build one at a time. It fails if no test matches.
TEST_PROGRAM = debug/patroniPackageTests.xctest --testing-library swift-testing --no-parallel
TEST = .build/$(TEST_PROGRAM)
RUN_TESTS = scripts/check-leftovers scripts/side-by-side
SOURCES = Package.swift Sources Tests
# Without the prefix map, the assertions of the C and C++ sources would contain the build directory.
STATIC = -c release --static-swift-stdlib --scratch-path .build-release -Xcc '-ffile-prefix-map=$(CURDIR)=.'

include Tests/tiers.mk

.PHONY: test-all test-extended test-servers help charts image build build-tests release release-check package dist dist-arm64 test-dist test-package test-machines test test-lab test-soak test-restores test-major-upgrades soak soak-compare soak-sanitized unit tidy only integration coverage demo format lint conformance docs clean install-dependencies simulator simulate simulate-regressions simulate-modes unseen histories mutations model test-kubernetes versions edges headlines bench differential upgrade

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-22s%s\n", $$1, $$2}' $(MAKEFILE_LIST)

install-dependencies: ## install the missing Debian packages (needs root or sudo)
	@scripts/install-dependencies

build: ## debug build of patroni and patronictl
	scripts/build --product patroni
	scripts/build --product patronictl
	@scripts/kept-build --save

# A tree whose commit is unknown reports "+0, commit unknown", and cannot be released with `make dist`.
release dist-arm64: export PATRONI_BUILD = $(shell scripts/build-id || echo 0.unknown)

# The project's modules are always recompiled. After a change to a stored property, an incremental optimized build can link object
# files with different layouts. Removing the build plan makes SwiftPM create the directories again.
release: ## build the static, stripped executable in dist/, as patroni and patronictl, and its symbols
	rm -rf .build-release/*/release/Patroni*.build .build-release/*/release/Modules/Patroni* .build-release/release.yaml
	$(SWIFT) build $(STATIC) --product patroni
	scripts/split-symbols .build-release/release/patroni dist
	scripts/notices dist/patroni dist/copyright
	@ls -l dist

package: install-dependencies release ## build a Debian package for this distribution, in dist/
	scripts/package

dist: ## build the packages, symbols, chart, SBOM and checksums in dist/, and sign them if a key is set (needs micromamba; docs/packages.md)
	@scripts/build-id
	@scripts/install-sysroot .build-sysroot
	@scripts/install-dependencies --dist
	@scripts/sign --check
	$(MAKE) release
	scripts/link-portable
	scripts/dist

dist-arm64: export CROSS_ARM64 = 1
dist-arm64: ## the same for arm64, cross-compiled on x86-64, in dist/arm64/ (needs root and qemu-user-static)
	@scripts/build-id
	@scripts/install-sysroot .build-arm64/sysroot
	@scripts/install-dependencies --dist
	scripts/cross-build
	scripts/link-portable
	scripts/dist

test-dist: ## test the artifacts of `make dist` on Debian 11 to 13, under glibc 2.28, with rpm, and signed (needs root)
	@scripts/install-dependencies --dist
	scripts/test-dist

release-check: ## run the release gate and the extended suites, resuming from committed results (root; SUITES=gate, MINUTES=90)
	@scripts/release-check $(if $(MINUTES),--minutes $(MINUTES)) $(SUITES)

test-package: release ## install the package in a clean Debian 12, and upgrade a running cluster (needs root)
	scripts/test-package

test-machines: release ## test init, join, leave and node failures on clean Debian 12 machines (needs root)
	scripts/test-machines

build-tests: ## debug build of everything
	scripts/build --build-tests
	@scripts/kept-build --save

# All test processes and the soak test share one installation of Patroni.
test test-extended test-servers integration only soak soak-compare: export PATRONI_TEST_VENV ?= /var/tmp/python-patroni

test-servers:
	@scripts/install-consul
	@scripts/install-zookeeper
	@scripts/python-patroni $(PATRONI_TEST_VENV)

test: install-dependencies test-lab build-tests test-servers ## run the unit tests and the main scenarios on real servers, as CI does
	$(RUN_TESTS) $(REGULAR_ROWS)

test-extended: install-dependencies build-tests test-servers ## run the tests on real servers that `make test` omits
	@scripts/install-postgres 17 $${FOLDER:-/var/tmp/postgres-versions}/17 > /dev/null \
	    || echo "not run: the major upgrade tests, because PostgreSQL 17 could not be installed"
	$(RUN_TESTS) $(EXTENDED_ROWS)

# The tiers use the same ports, so they must not be prerequisites, which `make -j` runs concurrently.
test-all: ## both
	$(MAKE) test
	$(MAKE) test-extended

test-lab: install-dependencies ## the tests of harness/lab, with real etcd and PostgreSQL
	PYTHONPATH=harness python3 -B -m unittest discover -s Tests/Lab

test-soak: install-dependencies build-tests ## saved plans of the soak test, as CI runs them (needs root)
	PYTHONPATH=harness python3 -B -m unittest discover -s Tests/Soak

test-restores: install-dependencies build ## random restores with Debian's oldest, current and newest pgBackRest (ROUNDS=25 each)
	scripts/test-restores --rounds $${ROUNDS:-25}
	@set -e; folder=$${FOLDER:-/var/tmp/postgres-versions}; for pair in 13:13 13:18 18:18; do \
	    scripts/install-postgres $${pair#*:} $$folder/$${pair#*:} > /dev/null; \
	    PG_BINDIR=$$(scripts/install-postgres $${pair%:*} $$folder/$${pair%:*}) PATH=$$folder/$${pair#*:}/pgbackrest:$$PATH \
	        scripts/test-restores --rounds $${ROUNDS:-25}; \
	done

test-major-upgrades: install-dependencies build ## major upgrades with linked replicas under writes and faults (root; SEEDS=1-50)
	scripts/test-major-upgrades --control
	scripts/test-major-upgrades --jobs 2 --seeds $${SEEDS:-1-50}

soak: install-dependencies release ## real clusters under random, overlapping faults (root; SOAK='--hours 3', OLD=DIR; docs/dev/soak.md)
	@scripts/python-patroni $(PATRONI_TEST_VENV)
	scripts/soak run --build dist --patroni $(PATRONI_TEST_VENV)/bin $(if $(OLD),--previous $(OLD)) $(SOAK) \
	    --newest-postgres "$$(scripts/install-postgres 18 $${FOLDER:-/var/tmp/postgres-versions}/18)"

soak-compare: install-dependencies release ## the same soak plans on dist/ and on Patroni; fails where dist/ is worse (root; SOAK='--seeds 1-40')
	@scripts/python-patroni $(PATRONI_TEST_VENV)
	scripts/soak compare --build dist --patroni $(PATRONI_TEST_VENV)/bin $(SOAK) \
	    --newest-postgres "$$(scripts/install-postgres 18 $${FOLDER:-/var/tmp/postgres-versions}/18)"

soak-sanitized: install-dependencies ## the soak test on a build with ThreadSanitizer; fails on a data race (root; SOAK='--hours 1')
	scripts/build-sanitized
	scripts/soak run --build .build-sanitized/bin $(SOAK)

SIMULATOR = .build/debug/patroni-simulator
BUDGET ?= 150s
HISTORIES ?= 20000

simulator: ## build only the simulator
	scripts/build --product patroni-simulator

simulate: simulate-regressions simulate-modes ## simulate clusters in virtual time for a few minutes (BUDGET=150s)

simulate-regressions: simulator
	$(SIMULATOR) run --once-failed --jobs 2
	$(SIMULATOR) mutations --known docs/dev/simulator.md --for 30m --jobs 2

simulate-modes: simulator
	$(SIMULATOR) run --for $(BUDGET) --histories 4000 --jobs 2
	$(SIMULATOR) run --for 30s --histories 500 --mode successors --jobs 2
	$(SIMULATOR) run --for 30s --histories 400 --mode incidents --jobs 2
	$(SIMULATOR) run --for 30s --histories 400 --mode sites --jobs 2
	$(SIMULATOR) run --for 30s --histories 400 --mode commits --jobs 2
	$(SIMULATOR) run --for 20s --histories 400 --mode operations --jobs 2
	$(SIMULATOR) run --for 15s --histories 200 --mode outages --jobs 2
	$(SIMULATOR) run --for 15s --histories 200 --mode slow --jobs 2

unseen: simulator ## simulate random new seeds for two minutes
	@first=$${FIRST:-$$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}; \
	    echo "Simulating from seed $$first. To repeat, run: make unseen FIRST=$$first"; \
	    $(SIMULATOR) run --for 2m --jobs 2 --from $$first

histories: simulator ## simulate HISTORIES=20000 seeds, starting at FIRST=10000001, in MODE=brief
	$(SIMULATOR) run --once-failed --jobs 2
	$(SIMULATOR) run --histories $(HISTORIES) --from $${FIRST:-10000001} --mode $${MODE:-brief} --jobs 2

mutations: simulator ## find the first seed that detects each mutation, and record it in docs/dev/simulator.md
	$(SIMULATOR) mutations --jobs 2 --write docs/dev/simulator.md

model: ## check the failover models and their mutations (needs Java; LARGE=1 takes much longer)
	@scripts/model

# This build is incremental and not optimized, so it is the fastest one after a small change.
unit: ## build and run one test module without the binaries (MODULE=PatroniCoreTests: the rules; TESTS=NAME: matching tests)
	PATRONI_TEST_MODULE=$(or $(MODULE),PatroniCoreTests) $(SWIFT) build --build-tests --scratch-path .build-unit \
	    --disable-index-store -debug-info-format none
	.build-unit/$(TEST_PROGRAM) --filter '$(or $(TESTS),.)' $(if $(TESTS),,$(call skips,$(EXTENDED_CORE)))

tidy: build-tests ## run the checks of the code conventions, the manual and the manifests, and the configuration tests
	$(TEST) --filter 'TidyTests|PatroniConfigurationTests'

only: build-tests ## run the tests whose names match TESTS (BASE=COMMIT: cluster tests use the kept binary of that commit)
	$(if $(BASE),BUILD=$$(scripts/kept-build '$(BASE)') && export BUILD &&) \
	$(TEST) --filter '$(or $(TESTS),$(error name the tests, as in: make only TESTS=LifeOfACluster))'

integration: install-dependencies build-tests ## run only the integration tests, of both tiers
	$(RUN_TESTS) $(call CLUSTER_ROWS)

edges: install-dependencies build-tests ## real servers in rare conditions: hung disks, slow fsync, renamed programs (EDGE=NAME: one suite)
	PATRONI_EDGES=1 $(RUN_TESTS) '--filter IntegrationTests/Edge$(EDGE)'

headlines: ## reproduce the situations of docs/dev/status-messages.md on real servers (about 40 minutes)
	$(MAKE) edges EDGE=Headlines

versions: build-tests ## the tests with real servers on each major version of PostgreSQL (VERSIONS="17 18" TESTS=all)
	@scripts/versions

test-kubernetes: build-tests ## run the DCS and cluster tests against a real Kubernetes API server (needs root)
	@scripts/test-kubernetes

coverage: ## report the core's line coverage per file, and fail below 95 %
	SWIFT="$(SWIFT)" scripts/coverage

demo: install-dependencies ## show a failover (SYNC=off: asynchronous replication; DCS=etcd3: on etcd; ONCE=1: exit afterwards)
	@scripts/demo

format: ## rewrite the sources in the project's format
	$(SWIFT) format format -i -r $(SOURCES)

lint: ## swift-format, shellcheck, ruff and mypy; warnings are errors
	$(SWIFT) format lint --strict -r $(SOURCES)
	scripts/lint-scripts

IMAGE_BUILDER ?= podman
image: release ## the container image `patroni`, from dist/ (IMAGE_BUILDER=podman, buildah or docker; IMAGE_OPTIONS: build arguments)
	$(IMAGE_BUILDER) build -f deploy/image/Containerfile --target final-prebuilt \
	    --build-arg REVISION=$$(git rev-parse HEAD) $(IMAGE_OPTIONS) -t patroni .

charts: ## update the chart's alert rules and render it for the tests, the manifest and the templates (needs helm and PyYAML)
	scripts/chart-alerts
	scripts/render-charts
	scripts/render-manifests

conformance: release ## run Patroni's acceptance suite against dist/ with every DCS (needs root; docs/dev/conformance.md)
	@scripts/conformance

differential: release ## compare the responses of Patroni and dist/ (needs root; docs/dev/conformance.md)
	@scripts/differential

bench: release ## benchmark routine operations against Patroni (docs/performance.md)
	@scripts/bench

upgrade: build ## upgrade clusters from the last release and back, with each DCS, under writes (OLD=DIR: its programs)
	@scripts/upgrade $(if $(DCS),--dcs $(DCS))

docs: build-tests ## regenerate the pages about settings, rules and conformance
	UPDATE_DOCS=1 $(TEST) --filter 'TidyTests.(DocumentsTests|ManualTests)|HeadlineTests|ProblemTests'
	scripts/conformance-table

clean: ## remove the build products
	rm -rf .build .build-unit .build-lint .build-sysroot .build-release .build-arm64 .build-coverage .build-sanitized dist
