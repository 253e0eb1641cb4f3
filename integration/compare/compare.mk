# The comparisons with RabbitMQ. The Makefile includes this file.

##@ Comparisons with RabbitMQ and foreign clients
.PHONY: compare compare-generated compare-adopt compare-adopt-large compare-mqtt compare-stomp compare-ctl compare-amqp compare-amqp10 \
	compare-frameworks compare-ledgers compare-streams compare-amqp091 compare-prometheus compare-management compare-suites

# The comparisons start RabbitMQ as `make bench` does. PEER_VERSION= selects another release than 3.13.7. The short
# ones come first. compare-adopt-large and compare-streams are measurements of an hour each, and run by themselves.
compare: ## all comparisons with a live RabbitMQ cluster, and a table of their results
	@MAKE="$(MAKE)" .ci/each $(addprefix compare-,amqp091 suites prometheus management frameworks ledgers amqp amqp10 ctl generated stomp mqtt adopt)

# SCRIPTS= is how many, SEED= the first, NODES= the sizes of Warren's clusters.
compare-generated: ## play random scripts on RabbitMQ and Warren, and shrink those that differ
	$(GO) test -tags compare -timeout 4h -count=1 -v -run 'TestGenerated|TestRecordedAnswers|TestInventoryHasAllFields' ./integration/compare/conformance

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

compare-ctl: build ## compare what the command line tools print (twenty minutes)
	$(GO) test -tags compare -timeout 60m -count=1 -v -run 'TestCompareWithRabbitMQ|TestCompareRabbitmqadmin|TestCompareFormatters' ./integration/compare

# Installs the clients (Debian, npm). CLIENT= and SCENARIO= select some.
compare-amqp: build ## compare what foreign AMQP clients see
	CLIENT="$(CLIENT)" SCENARIO="$(SCENARIO)" $(GO) test -tags compare -timeout 60m -count=1 -v -run TestCompareClients ./integration/compare

compare-frameworks: build ## run Celery and oslo.messaging on quorum queues and streams while a node is killed
	$(GO) test -tags compare -timeout 20m -count=1 -v -run TestFrameworks ./integration/compare

# Needs Java 25, Maven, Python with venv, and Cargo. With CLIENT=, only those ledgers run.
compare-ledgers: build ## run Spring Boot, Celery, FastStream, lapin and Qpid JMS through failovers; PerfTest's options; shovels with Artemis
	CLIENT="$(CLIENT)" $(GO) test -tags compare -timeout 1h -count=1 -v \
		-run 'TestLedgers$(if $(CLIENT),,|TestPerfTestOptions|TestShovelsWithArtemis)' ./integration/compare

compare-streams: build ## measure streams beside RabbitMQ's, and one of MESSAGES (20 million) messages
	$(GO) test -tags compare -timeout 60m -count=1 -v -run StreamFigures ./integration/compare

compare-amqp091: build ## run the Go client's own tests against Warren (needs port 15672)
	$(GO) test -tags compare -timeout 20m -count=1 -v -run TestGoClient ./integration/compare

compare-suites: build ## run the own tests of AMQPStorm, rabbitpy and aiorabbit on both brokers (needs Python with venv, and ports 5672 and 15672)
	$(GO) test -tags compare -timeout 60m -count=1 -v -run TestLibrarySuites ./integration/compare

compare-prometheus: build ## check the packaged alerts and dashboard with a Prometheus server (Debian's package prometheus)
	.ci/need prometheus
	$(GO) test -tags compare -timeout 10m -count=1 -v -run TestPrometheus ./integration/compare

compare-management: build ## run Ansible's and Puppet's modules and rabbit-hole's tests against Warren (needs root, and ports 5672 and 15672)
	.ci/need ansible-playbook=ansible,python3-requests puppet=puppet-agent,puppet-module-puppetlabs-rabbitmq
	$(GO) test -tags compare -timeout 30m -count=1 -v -run 'TestAnsible|TestPuppet|TestRabbitHole|TestEventsOfRabbitMQ' ./integration/compare
