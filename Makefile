# Warren. Needs Go (see go.mod) and make. `make help` lists the targets.
GO      ?= go
# The number comes from the sources, so a build needs no tags. After its tag, git adds the distance.
RELEASE := $(shell awk -F '"' '/Version = "/ { print $$2 }' ctl/command/version.go)
VERSION ?= $(or $(patsubst v%,%,$(shell git describe --tags --match 'v$(RELEASE)' --dirty 2>/dev/null)),$(RELEASE))
COMMIT  ?= $(shell git rev-parse --short=12 HEAD 2>/dev/null)
LDFLAGS  = -s -w -X warren/ctl/command.Version=$(VERSION) -X warren/ctl/command.Commit=$(COMMIT)
TOOLS    = rabbitmqctl rabbitmq-queues rabbitmq-streams rabbitmq-diagnostics rabbitmq-upgrade rabbitmq-plugins rabbitmqadmin

STATICCHECK = honnef.co/go/tools/cmd/staticcheck@v0.8.2

# Build tags of the tests that `make test` leaves out.
TAGS = ci,soak,compare,upgrade,browser,replay

export CGO_ENABLED = 0
export GO
# Builds, tests and the binaries that tests build share these flags, and so the build cache.
# The link discards debugging information, so the compiler need not write it.
# A package compiles a third faster without inlining. That suits SELDOM, which does no work for each message: the tools, the tests of whole
# clusters, the node's assembly, and the libraries for logins, logs and HTTP. BUSY are their parts that compute much.
SELDOM = warren/ctl/... warren/integration/... warren/bench/... warren/dataplane/broker \
	$(addprefix warren/dataplane/broker/,accounts clienttls config declare masters mastership membership salvage tokens) \
	$(addprefix warren/metadata/,forecast parameter placement) \
	archive/... crypto/x509/... encoding/asn1 encoding/gob encoding/xml go/... html/template internal/profile mime/... net/http/... net/rpc \
	regexp/syntax runtime/pprof testing/... text/... vendor/golang.org/x/net/... vendor/golang.org/x/text/... \
	golang.org/x/text/... google.golang.org/protobuf/... $(addprefix github.com/,$(addsuffix /...,Azure/go-ntlmssp DeRuina armon boltdb \
	cpuguy83 go-asn1-ber go-jose go-ldap hashicorp/go-hclog klauspost prometheus/common/model russross spf13 urfave))
BUSY   = warren/ctl/backup/archive warren/ctl/metrics $(addprefix warren/bench/,chain hist ledger load wire)
COMPILER = -gcflags=all=-dwarf=false $(foreach p,$(SELDOM),'-gcflags=$p=-dwarf=false -l') $(foreach p,$(BUSY),-gcflags=$p=-dwarf=false)
export GOFLAGS := -trimpath $(COMPILER) $(GOFLAGS)
# Fewer collections save the compiler, the linters and the simulations a sixth of their time.
build test flakes ci-test upgrade-test console-test race race-broker lint-go simulate replay: export GOGC ?= 400
# These tests start the binary that `build` has made, instead of linking their own.
test flakes ci-test upgrade-test console-test: export WARREN_TEST_BINARY = $(CURDIR)/bin/warren

BUILD = $(GO) build -ldflags '$(LDFLAGS)' -o bin/ ./ctl/warren

##@ First steps
.PHONY: build run test install clean

build: ## build bin/warren, rabbitmqctl and its companions, and warren-bench
	$(BUILD) ./bench/warren-bench
	@for t in $(TOOLS); do ln -sf warren bin/$$t; done

run: build ## start three nodes on this machine; Ctrl-C stops them
	bin/warren cluster start --nodes 3

# Many tests wait rather than compute, so more packages run at once than there are processors. `make lint` runs vet. Only a hang reaches
# the timeouts in this file.
JOBS ?= $(shell expr $$(getconf _NPROCESSORS_ONLN) + 4)
# The longest packages begin first, or the last of them would run alone.
# With -short, the simulators of the ring, the mirrors and the queue play fewer seeds; `make ci-test` plays all.
LONGEST = ./dataplane/broker ./integration/simulation ./integration ./metadata/raftstore
# The packages keep all processors busy, and a compiler or linker needs a tenth less time on one processor than on several.
test: build ## run the fast tests, which need nothing but Go
	GOMAXPROCS=1 $(GO) test -exec 'env -u GOMAXPROCS' -p $(JOBS) -vet=off -short -timeout 20m $(LONGEST) ./...

PREFIX ?= /usr/local
install: bin/warren ## install the binary with its other names, manual pages and completions (PREFIX=, DESTDIR=)
	packaging/install.sh install "$(DESTDIR)$(PREFIX)"

# After `make`, `sudo make install` finds the binary up to date, so root needs no Go.
bin/warren: go.mod go.sum $(shell find ctl dataplane metadata retry -type f ! -path '*/testdata/*' ! -name '*_test.go' ! -name '* *')
	$(BUILD)

clean: ## remove what was built, and the data of local clusters
	rm -rf bin dist .warren

##@ Before a commit
.PHONY: fmt lint lint-go lint-scripts docs api-check

fmt: ## format all Go files
	gofmt -w $$(git ls-files '*.go')

lint: lint-go lint-scripts ## run all linters

# Helpers of tagged tests stand in untagged files, so staticcheck would call them unused without the tags.
lint-go: ## gofmt, go vet and staticcheck, also on tests with build tags
	@files=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$files" ]; then echo "gofmt would change:"; echo "$$files"; exit 1; fi
	$(GO) vet -tags $(TAGS) ./...
	$(GO) run $(STATICCHECK) -tags $(TAGS) ./...
	cd packaging && $(GO) vet ./... && $(GO) run $(STATICCHECK) ./...

lint-scripts: ## ESLint and tsc, Flake8 and mypy, ShellCheck; installs them
	.ci/lint/run

docs: ## write the lists of docs/ that are generated from the code
	WARREN_WRITE_DOCS=1 $(GO) test -count=1 -run '^TestGenerated' ./ctl/command ./ctl/metrics ./ctl/management ./ctl/node

api-check: ## check that the Go packages with examples are compatible with the last release (needs the history)
	.ci/apidiff

##@ More tests
.PHONY: ci-test console-test upgrade-test flakes race race-broker soak

ci-test: build ## run the slower tests, of real processes and of the simulation (build tag ci)
	.ci/need /usr/sbin/slapd=slapd stomp=python3-stomp mosquitto_sub=mosquitto-clients promtool=prometheus /usr/sbin/haproxy=haproxy
	/usr/bin/python3 -c "import pika" 2>/dev/null || .ci/need pika=python3-pika
	/usr/bin/python3 -c "import proton" 2>/dev/null || .ci/need proton=python3-qpid-proton,libsasl2-modules
	.ci/need node=nodejs npm
	$(GO) test -vet=off -run 'TestSimulation$$' ./dataplane/gm/gmtest ./dataplane/mirror ./dataplane/queue
	.ci/tagged ci -vet=off -timeout 45m

# Installs Debian's Chromium if there is none. PICTURES= is the directory for the pictures of README and docs.
console-test: build ## drive the web console in a headless browser, against a live cluster
	.ci/need chromium=chromium,fonts-inter node=nodejs npm /usr/sbin/nginx=nginx-light
	GOBIN="$(abspath bin/proxies)" $(GO) install github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6
	PATH="$(abspath bin/proxies):$$PATH" PICTURES="$(abspath $(PICTURES))" .ci/tagged browser -vet=off -timeout 30m -v

upgrade-test: build ## open the data of each release, and upgrade its clusters under load (needs the history)
	.ci/tagged upgrade -vet=off -timeout 30m -v

# LOAD= is how many busy processes run meanwhile. UNDER= selects the packages whose tests take fewer seconds than that.
flakes: RUNS ?= 10
flakes: LOAD ?= $(shell getconf _NPROCESSORS_ONLN)
flakes: build ## repeat the fast tests on a busy machine, and list those that fail (RUNS=, PACKAGES=, LOAD=, UNDER=)
	RUNS=$(RUNS) LOAD=$(LOAD) JOBS=$(JOBS) .ci/flakes $(PACKAGES)

# The detector makes every process wait a second when it exits, and tests time the command line tools.
race race-broker: export GORACE = atexit_sleep_ms=0
race race-broker: export CGO_ENABLED = 1
# In Go 1.26 all timers of a synctest bubble share one context of the detector, which crashes when two processors run them
# at once (https://go.dev/issue/78156). It finds races by the order of events, so one processor is enough.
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
	CRASHES=$(CRASHES) $(GO) test -timeout 2h -count=1 -v -run 'TestKill$$' ./dataplane/backingqueue/store
	.ci/tagged soak -timeout 12h -v

##@ The simulation
.PHONY: simulate replay shrink simulate-scenarios simulate-fixed simulate-coverage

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

simulate-fixed: ## play the histories that CI plays, and some of them twice
	$(MAKE) simulate SEED=1 HISTORIES=20 SIMULATE_TIMEOUT=20m
	$(MAKE) replay SEED=21 HISTORIES=3 FAULTS=20 SIMULATE_TIMEOUT=20m

COVERED = warren/dataplane/gm,warren/dataplane/mirror,warren/dataplane/broker/shovel,warren/dataplane/broker/federation,warren/ctl/adopt,warren/ctl/backup
simulate-coverage: HISTORIES = 8
simulate-coverage: ## print which shares of the ring, the bridges, adoption and restore the random histories execute
	@export SEEDS=$(HISTORIES); $(SIMULATION) -coverpkg $(COVERED) -coverprofile $(CURDIR)/bin/simulation.cover \
		-run '^Test(|Feature|Errand|Adoption)Histories$$|^TestRestoreOfRandomClusters$$'
	@.ci/shares bin/simulation.cover

##@ Benchmarks
.PHONY: bench bench-full bench-rates bench-growth bench-parts bench-amqp10 bench-mqtt

# Takes about an hour. Compares with RabbitMQ 3.13.7 and 4.2.5, which bench/peer/rabbitmq-cluster installs (micromamba) and starts;
# BENCH_PEER= (empty) measures Warren alone. The clusters live in .warren/. Nothing else should run meanwhile. If a measurement fails, the
# others go on, the page names it, and make fails.
BENCH_PEER ?= rabbitmq
bench: build ## measure whole clusters beside RabbitMQ, and write docs/benchmarks/README.md
	bin/warren-bench suite --peer "$(BENCH_PEER)"

bench-full: build ## the same with more measurements
	bin/warren-bench suite --full --peer "$(BENCH_PEER)"

bench-rates: build ## measure only the README's rates, and write bin/rates.md (FLAGS= for each measurement)
	rm -f bin/rates.jsonl
	bin/warren-bench suite --peer "$(BENCH_PEER)" --only '-z 20' --page bin/rates.md --json bin/rates.jsonl -- $(FLAGS)

bench-growth: build ## measure clusters with more and more queues, connections, …, and write docs/benchmarks/growth.md
	bin/warren-bench growth -z 2 --warmup 1 -q 500 --pictures docs/benchmarks/pictures $(if $(BENCH_PEER),--peer $(BENCH_PEER)) > bin/growth.md
	mv bin/growth.md docs/benchmarks/growth.md

bench-parts: ## run the Go benchmarks of single packages
	$(GO) test -run '^$$' -bench . -benchmem ./dataplane/... ./metadata/...

bench-amqp10: build ## measure AMQP 1.0 beside a quorum queue of RabbitMQ 4.2.5
	$(GO) test -tags compare -timeout 1h -count=1 -v -run TestAMQP10Figures ./integration/compare

bench-mqtt: build ## measure MQTT beside RabbitMQ and Mosquitto (ALONE=1: without them)
	.ci/need /usr/sbin/mosquitto=mosquitto
	$(GO) test -tags compare -timeout 1h -count=1 -v -run TestMQTTFigures ./integration/compare

##@ Comparisons with RabbitMQ and foreign clients
.PHONY: compare compare-generated compare-adopt compare-adopt-large compare-mqtt compare-stomp compare-ctl compare-amqp \
	compare-frameworks compare-streams compare-amqp091 compare-prometheus compare-management

# The comparisons start RabbitMQ as `make bench` does. PEER_VERSION= selects another release than 3.13.7. The short
# ones come first. compare-adopt-large and compare-streams are measurements of an hour each, and run by themselves.
compare: ## all comparisons with a live RabbitMQ cluster, and a table of their results
	@MAKE="$(MAKE)" .ci/each $(addprefix compare-,amqp091 prometheus management frameworks amqp amqp10 ctl generated stomp mqtt adopt)

# SCRIPTS= is how many, SEED= the first, NODES= the sizes of Warren's clusters.
compare-generated: ## play random scripts on RabbitMQ and Warren, and shrink those that differ
	$(GO) test -tags compare -timeout 4h -count=1 -v -run 'TestGenerated|TestRecordedAnswers|TestInventoryHasAllFields' ./integration/conformance

compare-adopt: build ## move a live RabbitMQ cluster to Warren and back, under load and with kills
	$(GO) test -tags compare -timeout 4h -count=1 -v -run 'TestAdopt(RabbitMQ|Estates|Without)' ./integration/compare

compare-adopt-large: build ## the same with QUEUES (3,000) queues and MESSAGES (a million) messages, and measure the pauses
	$(GO) test -tags compare -timeout 4h -count=1 -v -run TestAdoptLarge ./integration/compare

compare-mqtt: build ## adopt the sessions of devices from RabbitMQ, and give them back
	$(GO) test -tags compare -timeout 1h -count=1 -v -run TestMQTTAdoption ./integration/compare

compare-stomp: build ## adopt a durable subscription from RabbitMQ, and measure STOMP with receipts beside it
	$(GO) test -tags compare -timeout 1h -count=1 -v -run 'TestSTOMP(Adoption|Figures)' ./integration/compare

compare-amqp10: build ## run shovels of AMQP 1.0 with Qpid Proton and RabbitMQ, and the tests of its Go client (needs ports 5672 and 15672)
	/usr/bin/python3 -c "import proton" 2>/dev/null || .ci/need proton=python3-qpid-proton,libsasl2-modules
	$(GO) test -tags compare -timeout 30m -count=1 -v -run 'TestAMQP10(Shovels|Adoption|Restarts|GoClient)' ./integration/compare

compare-ctl: build ## compare what the command line tools print (ten minutes)
	$(GO) test -tags compare -timeout 60m -count=1 -v -run 'TestCompareWithRabbitMQ|TestCompareRabbitmqadmin' ./integration/compare

# Installs the clients (Debian, npm). CLIENT= and SCENARIO= select some.
compare-amqp: build ## compare what foreign AMQP clients see
	CLIENT="$(CLIENT)" SCENARIO="$(SCENARIO)" $(GO) test -tags compare -timeout 60m -count=1 -v -run TestCompareClients ./integration/compare

compare-frameworks: build ## run Celery and oslo.messaging on quorum queues and streams while a node is killed
	$(GO) test -tags compare -timeout 20m -count=1 -v -run TestFrameworks ./integration/compare

compare-streams: build ## measure streams beside RabbitMQ's, and one of MESSAGES (20 million) messages
	$(GO) test -tags compare -timeout 60m -count=1 -v -run StreamFigures ./integration/compare

compare-amqp091: build ## run the Go client's own tests against Warren (needs port 15672)
	$(GO) test -tags compare -timeout 20m -count=1 -v -run TestGoClient ./integration/compare

compare-prometheus: build ## check the packaged alerts and dashboard with a Prometheus server (Debian's package prometheus)
	.ci/need prometheus
	$(GO) test -tags compare -timeout 10m -count=1 -v -run TestPrometheus ./integration/compare

compare-management: build ## run Ansible's and Puppet's modules and rabbit-hole's tests against Warren (needs root, and ports 5672 and 15672)
	.ci/need ansible-playbook=ansible,python3-requests puppet=puppet-agent,puppet-module-puppetlabs-rabbitmq
	$(GO) test -tags compare -timeout 30m -count=1 -v -run 'TestAnsible|TestPuppet|TestRabbitHole' ./integration/compare

##@ Releases
.PHONY: version packages packages-test manifests record-names

version: ## print the version that a build gets
	@echo $(VERSION)

# PLATFORMS= selects some, such as linux/amd64. MAINTAINER= is the packager's "Name <address>". Two runs on one commit
# give the same files.
DIST      ?= $(CURDIR)/dist
PLATFORMS ?= linux/amd64,linux/arm64,darwin/amd64,darwin/arm64
packages: ## make packages, container images, archives, checksums and a list of components, in dist/
	cd packaging && $(GO) run ./build -root $(CURDIR) -out $(DIST) -version "$(VERSION)" -commit "$(COMMIT)" \
		-time $(or $(SOURCE_DATE_EPOCH),$(shell git log -1 --format=%ct 2>/dev/null),0) -platforms $(PLATFORMS) \
		-maintainer "$$MAINTAINER"

# Kubernetes' API server, kubectl and Helm come from conda-forge, by micromamba. KUBERNETES= names another directory that has them and
# etcd in its bin/.
KUBERNETES ?= $(HOME)/.cache/warren-packages-test/kubernetes
$(KUBERNETES)/bin/helm:
	micromamba create -y -q -p $(KUBERNETES) -c conda-forge kubernetes-server kubernetes-client kubernetes-helm etcd

# Needs root on Debian, and installs the tools that are missing. RUN= selects tests.
PACKAGES_TOOLS = debootstrap systemd-container iproute2 podman podman-compose netavark aardvark-dns iptables runc openssl
packages-test: packages $(KUBERNETES)/bin/helm ## install all packages on clean systems and use them (a quarter of an hour)
	dpkg -s $(PACKAGES_TOOLS) >/dev/null 2>&1 || { apt-get update -q && apt-get install -yq --no-install-recommends $(PACKAGES_TOOLS); }
	cd packaging && PATH="$(KUBERNETES)/bin:$$PATH" $(GO) test -timeout 90m -count=1 -v -run '$(RUN)' ./...

manifests: $(KUBERNETES)/bin/helm ## give the Helm chart the version, and write packaging/kubernetes/warren.yaml anew from it
	chart=$$(sed -E 's/^(version|appVersion): .*/\1: $(RELEASE)/' packaging/helm/warren/Chart.yaml) && \
		echo "$$chart" > packaging/helm/warren/Chart.yaml
	$< template warren packaging/helm/warren --set auth.existingSecret=warren | sed '/^$$/d' > packaging/kubernetes/warren.yaml

record-names: ## at a release: record its commands, options, columns, keys, routes and metrics, which must stay from then on
	WARREN_WRITE_NAMES=1 $(GO) test -count=1 -run '^TestReleased' ./ctl/command ./ctl/metrics ./ctl/management ./dataplane/broker/config

##@ Other
.PHONY: go-env uninstall help

go-env: ## print the variables with which a plain `go test` shares the build cache of make
	@echo "export CGO_ENABLED=0 GOFLAGS=\"$$GOFLAGS\""

uninstall: ## remove what `make install` has installed; data and configuration stay
	packaging/install.sh uninstall "$(DESTDIR)$(PREFIX)"

help: ## list the targets
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", gap, substr($$0, 5); gap = "\n" } \
		/^[a-z0-9-]+:.*## / { printf "  %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
