# Packages and releases. The Makefile includes this file.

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
