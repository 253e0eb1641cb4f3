# Warren. Needs Go (see go.mod) and make. `make help` lists the targets.
GO      ?= go
# The number comes from the sources, so a build needs no tags. After its tag, git adds the distance.
RELEASE := $(shell awk -F '"' '/Version = "/ { print $$2 }' ctl/command/version.go)
VERSION ?= $(or $(patsubst v%,%,$(shell git describe --tags --match 'v$(RELEASE)' --dirty 2>/dev/null)),$(RELEASE))
COMMIT  ?= $(shell git rev-parse --short=12 HEAD 2>/dev/null)
LDFLAGS  = -s -w -X warren/ctl/command.Version=$(VERSION) -X warren/ctl/command.Commit=$(COMMIT)
TOOLS    = rabbitmqctl rabbitmq-queues rabbitmq-streams rabbitmq-diagnostics rabbitmq-upgrade rabbitmq-plugins rabbitmqadmin rabbitmq-server

STATICCHECK = honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK = golang.org/x/vuln/cmd/govulncheck@v1.11.0

# Build tags of the tests that `make test` leaves out.
TAGS = ci,soak,compare,upgrade,browser,replay

export CGO_ENABLED = 0
export GO
# Builds, tests, benchmarks and packages share these flags. The link discards debugging information, so the compiler need not write it.
export GOFLAGS := -trimpath -gcflags=all=-dwarf=false $(GOFLAGS)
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
# the timeouts of these targets.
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
bin/warren: go.mod go.sum $(shell find ctl dataplane metadata -type f ! -path '*/testdata/*' ! -name '*_test.go' ! -name '* *')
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
	WARREN_WRITE_DOCS=1 $(GO) test -count=1 -run '^TestGenerated' ./ctl/command ./ctl/monitor/metrics ./ctl/management ./ctl/server

api-check: ## check that the Go packages with examples are compatible with the last release (needs the history)
	.ci/apidiff

##@ Other
.PHONY: govulncheck go-env uninstall help

# govulncheck fails on a database that it cannot reach, but takes an empty directory for one without vulnerabilities.
VULNDB_DIR = $(patsubst file://%,%,$(filter file://%,$(VULNDB)))
SCAN = $(GO) run $(GOVULNCHECK) $(if $(VULNDB),-db '$(VULNDB)') ./...
govulncheck: ## look for known vulnerabilities in Go and the libraries (needs Go's database, or a copy at VULNDB=URL)
	@test -z '$(VULNDB_DIR)' || test -s '$(VULNDB_DIR)/index/modules.json' || \
		{ echo "Nothing was checked: $(VULNDB) is no vulnerability database, since it lacks index/modules.json." >&2; exit 1; }
	@$(SCAN) && cd packaging && $(SCAN) || \
		{ echo "If no vulnerability is listed above, the check did not finish. Where the database cannot be reached, name a copy: VULNDB=file:///PATH" >&2; exit 1; }

go-env: ## print the variables with which a plain `go test` shares the build cache of make
	@echo "export CGO_ENABLED=0 GOFLAGS=\"$$GOFLAGS\""

uninstall: ## remove what `make install` has installed; data and configuration stay
	packaging/install.sh uninstall "$(DESTDIR)$(PREFIX)"

help: ## list the targets
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", gap, substr($$0, 5); gap = "\n" } \
		/^[a-z0-9-]+:.*## / { printf "  %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

include integration/tests.mk integration/compare/compare.mk bench/benchmarks.mk packaging/release.mk
