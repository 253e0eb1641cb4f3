# The benchmarks. The Makefile includes this file.

##@ Benchmarks
.PHONY: bench bench-full bench-rates bench-volumes bench-growth bench-start bench-parts bench-perftest bench-amqp10 bench-mqtt bench-groups bench-requests bench-offsite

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

bin/slow-volume: $(wildcard bench/slow-volume/*.go)
	$(GO) build -o bin/ ./bench/slow-volume

GRADES ?= ordinary cheap
bench-volumes: build bin/slow-volume ## measure on imitated cloud volumes, as root, and write docs/benchmarks/volumes.md (GRADES=)
	for grade in $(GRADES); do \
		bench/on-volumes $$grade suite --peer "$(BENCH_PEER)" --page docs/benchmarks/volumes.md --json .warren/$$grade.jsonl || exit; \
	done

bench-growth: build ## measure clusters with more and more queues, connections, …, and write docs/benchmarks/growth.md
	bin/warren-bench growth -z 2 --warmup 1 -q 500 --pictures docs/benchmarks/pictures $(if $(BENCH_PEER),--peer $(BENCH_PEER)) > bin/growth.md
	mv bin/growth.md docs/benchmarks/growth.md

bench-start: build ## time a lone node from its start to its first confirm, beside RabbitMQ 3.13.7 and 4.2.5, and print a table
	bin/warren-bench start --runs 5 $(if $(BENCH_PEER),--peer rabbitmq --peer rabbitmq4)

bench-parts: ## run the Go benchmarks of single packages
	$(GO) test -run '^$$' -bench . -benchmem ./dataplane/... ./metadata/...

bench-perftest: build ## measure Warren, RabbitMQ 3.13.7 and 4.2.5 with RabbitMQ's PerfTest, and print a table (needs Java and Maven)
	WARREN_TEST_BINARY=$(CURDIR)/bin/warren $(GO) test -tags compare -timeout 30m -count=1 -v -run TestPerfTestFigures ./integration/compare

bench-amqp10: build ## measure AMQP 1.0 beside a quorum queue of RabbitMQ 4.2.5
	$(GO) test -tags compare -timeout 1h -count=1 -v -run TestAMQP10Figures ./integration/compare

bench-mqtt: build ## measure MQTT beside RabbitMQ and Mosquitto (ALONE=1: without them)
	.ci/need /usr/sbin/mosquitto=mosquitto
	$(GO) test -tags compare -timeout 1h -count=1 -v -run TestMQTTFigures ./integration/compare

bench-groups: ## measure groups beside RabbitMQ's hash exchange with single active consumers (ALONE=1: without RabbitMQ)
	$(GO) test -tags compare -timeout 1h -count=1 -v -run 'TestGroup.*Figures' ./integration/compare

# Needs three times the largest size on the disk of TMPDIR.
GIGABYTES ?= 1 10
bench-offsite: build bin/seaweedfs/bin/weed ## measure the push and the pull of backups beside rclone, and print a table (GIGABYTES=)
	.ci/need rclone
	GIGABYTES='$(GIGABYTES)' $(GO) test -tags compare -timeout 2h -count=1 -v -run TestOffsiteFigures ./integration/compare

bench-requests: ## list what each changing request costs in a cluster of ten times the size, the worst ratio first
	$(GO) test -tags soak -timeout 2h -run '^$$' -bench RequestsInALargeCluster -benchtime 1x ./integration
