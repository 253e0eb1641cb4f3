# Packages and releases. The Makefile includes this file.

##@ Releases
.PHONY: version packages packages-test kubernetes-test manifests record-names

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
	cd packaging && PATH="$(KUBERNETES)/bin:$$PATH" $(GO) test -timeout 90m -count=1 -v -run '$(RUN)' ./build ./test

# A kubelet of 1.34 still runs with Debian 12's containerd.
CLUSTER_PROGRAMS ?= $(HOME)/.cache/warren-packages-test/kubernetes-1.34
$(CLUSTER_PROGRAMS)/bin/kubelet:
	micromamba create -y -q -p $(CLUSTER_PROGRAMS) -c conda-forge kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 \
		kubernetes-helm etcd coredns

LAST_RELEASE = $(lastword $(shell cat integration/testdata/releases.txt))
OLD_DIST     = $(HOME)/.cache/warren-packages-test/release-$(LAST_RELEASE)
$(OLD_DIST)/SHA256SUMS:
	sources=$$(mktemp -d) && trap 'rm -rf "$$sources"' EXIT && git clone -q . "$$sources" && cd "$$sources" && \
		git checkout -q $(LAST_RELEASE) && MAKEFLAGS= make packages PLATFORMS=linux/amd64 DIST=$(OLD_DIST)

# Needs root on Debian, and the history. RUN= selects tests. OPERATOR= is the full path of a command that installs RabbitMQ's Cluster
# Operator in the test's cluster; with it, that is tested too.
CLUSTER_TOOLS = containerd runc containernetworking-plugins nftables iproute2 openssl curl jq gcc libc6-dev
kubernetes-test: PLATFORMS = linux/amd64
kubernetes-test: packages $(CLUSTER_PROGRAMS)/bin/kubelet $(OLD_DIST)/SHA256SUMS ## take the chart through its life on a real Kubernetes
	dpkg -s $(CLUSTER_TOOLS) >/dev/null 2>&1 || { apt-get update -q && apt-get install -yq --no-install-recommends $(CLUSTER_TOOLS); }
	cd packaging/kubernetes/test && PATH="$(CLUSTER_PROGRAMS)/bin:$$PATH" OLD_DIST=$(OLD_DIST) \
		$(GO) test -exec ./with-cluster -timeout 90m -count=1 -v -run '$(or $(RUN),$(if $(OPERATOR),Test,TestChart))'

manifests: $(KUBERNETES)/bin/helm ## give the Helm chart the version, and write packaging/kubernetes/warren.yaml anew from it
	chart=$$(sed -E 's/^(version|appVersion): .*/\1: $(RELEASE)/' packaging/helm/warren/Chart.yaml) && \
		echo "$$chart" > packaging/helm/warren/Chart.yaml
	$< template warren packaging/helm/warren --set auth.existingSecret=warren | sed '/^$$/d' > packaging/kubernetes/warren.yaml

record-names: ## at a release: record its commands, options, columns, keys, routes and metrics, which must stay from then on
	WARREN_WRITE_NAMES=1 $(GO) test -count=1 -run '^TestReleased' ./ctl/command ./ctl/monitor/metrics ./ctl/management ./dataplane/broker/config
