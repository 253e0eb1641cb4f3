# The slower tests and the simulation. The Makefile includes this file.

##@ More tests
.PHONY: ci-test console-test upgrade-test flakes fuzz race race-broker soak life-test

# The Python programs with which the tests of applications start a broker.
bin/fixtures/installed: integration/testdata/fixtures/requirements.txt
	python3 -c "import ensurepip" 2>/dev/null || .ci/need ensurepip=python3-venv,python3-dev
	.ci/need gcc=gcc,libc6-dev
	python3 -m venv --clear $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check -r $<
	touch $@

# The object store for the tests of backups. Debian has no package of it.
bin/seaweedfs/bin/weed:
	@command -v micromamba >/dev/null || { echo "Install micromamba first; it installs SeaweedFS from conda-forge." >&2; exit 1; }
	micromamba create -y -q -p $(abspath bin/seaweedfs) -c conda-forge seaweedfs

ci-test: build bin/fixtures/installed bin/seaweedfs/bin/weed ## run the slower tests, of real processes and of the simulation (build tag ci)
	.ci/need /usr/sbin/slapd=slapd stomp=python3-stomp mosquitto_sub=mosquitto-clients promtool=prometheus /usr/sbin/haproxy=haproxy
	/usr/bin/python3 -c "import pika" 2>/dev/null || .ci/need pika=python3-pika
	/usr/bin/python3 -c "import proton" 2>/dev/null || .ci/need proton=python3-qpid-proton,libsasl2-modules
	/usr/bin/python3 -c "import celery" 2>/dev/null || .ci/need celery-module=python3-celery
	.ci/need node=nodejs npm
	$(GO) test -vet=off -run 'TestSimulation$$' ./dataplane/gm/gmtest ./dataplane/mirror ./dataplane/queue
	.ci/tagged ci -vet=off -timeout 45m

# Installs Debian's Chromium if there is none. PICTURES= is the directory for the pictures of README and docs.
console-test: build ## drive the web console in a headless browser, against a live cluster
	.ci/need chromium=chromium,fonts-inter node=nodejs npm /usr/sbin/nginx=nginx-light
	GOBIN="$(abspath bin/proxies)" $(GO) install github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6
	PATH="$(abspath bin/proxies):$$PATH" PICTURES="$(abspath $(PICTURES))" .ci/tagged browser -vet=off -timeout 45m -v

upgrade-test: build ## open the data of each release, and upgrade its clusters under load (needs the history)
	.ci/tagged upgrade -vet=off -timeout 45m -v

# LOAD= is how many busy processes run meanwhile. UNDER= selects the packages whose tests take fewer seconds than that.
flakes: RUNS ?= 10
flakes: LOAD ?= $(shell getconf _NPROCESSORS_ONLN)
flakes: build ## repeat the fast tests on a busy machine, and list those that fail (RUNS=, PACKAGES=, LOAD=, UNDER=)
	RUNS=$(RUNS) LOAD=$(LOAD) JOBS=$(JOBS) .ci/flakes $(PACKAGES)

fuzz: FUZZTIME ?= 1m
fuzz: ## fuzz each parser for FUZZTIME= (one minute); PACKAGES= and TARGETS= select some
	FUZZTIME='$(FUZZTIME)' TARGETS='$(TARGETS)' .ci/fuzz $(PACKAGES)

# The detector makes every process wait a second when it exits, and tests time the command line tools.
race race-broker: export GORACE = atexit_sleep_ms=0
race race-broker: export CGO_ENABLED = 1
# The detector finds races by the order of events, so one processor is enough. CI runs other tests on the rest.
RACE = -race -cpu 1
PACKAGES ?= ./...
race: build ## the fast tests under the race detector (needs a C compiler; PACKAGES= selects some)
	$(GO) test $(RACE) -timeout 60m $(PACKAGES)

race-broker: ## the same for the broker's packages, as in CI; installs the compiler
	.ci/need gcc=gcc,libc6-dev
	$(GO) test $(RACE) -tags ci -vet=off -timeout 60m ./dataplane/broker/...

# Simulations and crash tests with larger numbers, and every test in a file *_soak_test.go. Variables: SEEDS= histories per
# simulation, SEED= one of them again, CRASHES= how often the store is killed. Some soak tests read more: BACKLOG= messages in a
# queue, CHAOS= minutes of faults under load (CHAOS_SEED= the same faults again), FAILOVERS= how many are timed, CONNECTIONS=,
# MESSAGES=, FIND=. A test that fails does not stop the others.
SEEDS     ?= 50000
CRASHES   ?= 30
soak: ## run the tests that take longer than `make test` may (hours)
	$(MAKE) simulate HISTORIES=1000
	SEEDS=$(SEEDS) SEED=$(SEED) $(GO) test -timeout 12h -count=1 -v -run 'TestSimulation$$' ./dataplane/gm/gmtest ./dataplane/mirror ./dataplane/queue
	CRASHES=$(CRASHES) $(GO) test -timeout 2h -count=1 -v -run 'TestKill$$' ./dataplane/storage/store
	.ci/tagged soak -timeout 12h -v

# The test's mounts are in a namespace of their own, so that no other program holds them.
life-test: ## take three nodes on slow volumes through upgrades and faults, as root (LIFE= minutes, 90; LIFE_DIR= for its records)
	.ci/need ip=iproute2 nft=nftables mkfs.ext4=e2fsprogs curl
	LIFE_DIR="$(abspath $(LIFE_DIR))" $(GO) test -C integration/life -exec 'unshare --mount' -tags soak -vet=off -timeout 0 -count=1 -v

##@ The simulation
.PHONY: simulate replay shrink simulate-scenarios simulate-limits simulate-copies simulate-scarcity simulate-workers simulate-removals simulate-groups simulate-processes simulate-fixed simulate-coverage

# SEED= is the first history, HISTORIES= how many, FAULTS= how many faults each has, MINUTES= over how much virtual time, NODES= how
# large the cluster is (three and five in turn). PLANTED= switches a deliberate fault on, STRICT= an exception of the checks off.
HISTORIES ?= 100
FAULTS    ?= 8
SIMULATE_TIMEOUT ?= 0
# The overlay changes Go's runtime for this build alone, so that a seed decides everything.
SIMULATION = overlay=$$($(GO) run ./integration/simulation/overlay/write) && SEED=$(or $(SEED),1) FAULTS=$(FAULTS) \
	$(GO) test -C integration/simulation "$$overlay" -tags ci,replay -vet=off -timeout $(SIMULATE_TIMEOUT) -count=1
simulate: ## play random histories of a whole cluster in one process, with faults of network, disks and power
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestHistories$$'

# These two take SCENARIO=, a file, or the variables above, with KIND= (queues, devices, adoption, restore) and ROUTE=.
replay: HISTORIES = 1
replay: ## play a history RUNS= times, draw it, and show the first event in which two runs differ (AGAINST= an earlier trace)
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestReplay$$'

shrink: ## take faults, clients and operators from a failing history, and tell what is left (BUDGET= seconds)
	@$(SIMULATION) -run 'TestShrink$$'

simulate-scenarios: ## play the scenarios in integration/simulation/testdata, each under SCHEDULES= orders of goroutines
	@$(SIMULATION) -v -run 'TestScenarios$$'

simulate-limits: ## play histories in which half of all limits are small, and fail unless they reach every limit
	@$(SIMULATION) -v -run 'TestHistoriesReachEveryLimit$$'

simulate-copies: ## play histories in which backlogs meet unsynchronised promotions, late copies and lost disks (FAULTS= episodes each)
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestCopyHistories$$'

simulate-scarcity: ## play histories with little memory and small disks, which check that alarms end and what recovery costs (FAULTS= episodes each)
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestScarcityHistories$$'

simulate-workers: ## play histories in which fast consumers and chains of workers use confirm-when: stored-or-consumed
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestWorkerHistories$$'

simulate-removals: ## play histories in which messages are removed, searched, replayed and forgotten through faults
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestRemovalHistories$$'

simulate-groups: ## play histories in which workers consume queues with ordered and with fair groups through faults
	@export SEEDS=$(HISTORIES); $(SIMULATION) -v -run 'TestGroupHistories$$'

simulate-processes: ## play one history from programs with different paths and environments, and compare the hashes
	@$(SIMULATION) -v -run 'TestHistoryIsTheSameInEveryProcess$$'

simulate-fixed: ## play the histories that CI plays, and some of them twice
	$(MAKE) simulate SEED=1 HISTORIES=12 SIMULATE_TIMEOUT=20m
	$(MAKE) simulate-copies SEED=1 HISTORIES=12 SIMULATE_TIMEOUT=20m
	$(MAKE) simulate-scarcity SEED=1 HISTORIES=8 SIMULATE_TIMEOUT=20m
	$(MAKE) simulate-limits SEED=125 SIMULATE_TIMEOUT=20m
	$(MAKE) simulate-processes SEED=1711100 FAULTS=20 SIMULATE_TIMEOUT=20m
	$(MAKE) replay SEED=21 HISTORIES=3 FAULTS=20 SIMULATE_TIMEOUT=20m

COVERED = warren/dataplane/gm,warren/dataplane/mirror,warren/dataplane/broker/bridge/shovel,warren/dataplane/broker/bridge/federation,warren/ctl/adopt,warren/ctl/backup
simulate-coverage: HISTORIES = 8
simulate-coverage: ## print which shares of the ring, the bridges, adoption and restore the random histories execute
	@export SEEDS=$(HISTORIES); $(SIMULATION) -coverpkg $(COVERED) -coverprofile $(CURDIR)/bin/simulation.cover \
		-run '^Test(|Feature|Errand|Adoption)Histories$$|^TestRestoreOfRandomClusters$$'
	@.ci/shares bin/simulation.cover
