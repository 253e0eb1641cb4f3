// Package simulation runs a whole cluster in one process: real nodes, from the AMQP connection to the journal, Raft
// included, over a simulated network and simulated disks, in virtual time (testing/synctest).
//
// A seed becomes a Scenario, which names the clients and the faults. Playing it gives a History of what the clients
// saw, and the checks judge that; whatever they let pass stands in exceptions.go. Each history has a process of its
// own, which writes a trace (package trace). With the runtime of package overlay, the same scenario gives the same
// trace. docs/testing.md shows how a failure is played again and shrunk.
//
// A staged case is the other kind of test. It has no seed: an ordinary test function takes a cluster through fixed steps.
//
// # Files
//
// The simulated world:
//
//   - cluster.go: Cluster and Node, which start, stop and dial real nodes.
//   - machine.go, memory.go: a node's machine and process, and the memory that the node is said to use.
//   - disk.go, metadata.go: the disk, and Raft's log on it.
//   - network.go, conn.go, policer.go: the paths between machines, TCP connections, and rate limits.
//
// From a seed to a history:
//
//   - plot.go: turns a seed into a Scenario.
//   - scenario.go: Scenario, Storm and Strike, and the kinds of history.
//   - topology.go: the exchanges and queues, and the routes between them.
//   - small_limits.go: the windows and batch sizes that a history makes tiny.
//   - runner_test.go, history_test.go: play each scenario in a process of its own, for many seeds.
//   - play_test.go, storm_test.go: the course of the usual history, and of one storm in it.
//   - history.go, recording.go: the events that the clients saw, and the trace.
//   - situations.go: counts the histories that reach a risky situation.
//   - shrink.go: looks for the smallest scenario that still fails.
//
// Faults:
//
//   - faults.go: the list Faults, with the crashes, the broken links and the damaged disks.
//   - clocks.go, crashes.go, distant.go, forgetful.go, slowness.go: wrong clocks, crashes in turn, a distant node, disks that lose their
//     last writes, and slow or suspended nodes.
//   - operators.go: operators' commands, of which draining, forgetting and leaving are also faults.
//
// Clients and operators. Most of these files also check what their own clients must get:
//
//   - clients.go, habits.go, pace.go: the publishers and consumers of AMQP 0-9-1, their careless habits, and how busy they are.
//   - amqp10.go, stomp.go, devices.go, devices_rounds.go: the clients of AMQP 1.0, STOMP and MQTT.
//   - streams.go, turns.go, latecomer.go: readers of streams, single active consumers, and clients of an exchange with a history.
//   - bridges.go: shovels and federation links to a second cluster.
//   - errands.go, errands_bridges.go: an operator who sets up, changes and removes bridges.
//   - alterations.go, undeletions.go, sorting.go, imports.go: operators who alter queues, undelete queues, move messages and import
//     definitions.
//   - contend.go, tenant.go: operators who change the same object at once, and a tenant who floods a virtual host.
//   - moves.go, moves_consumers.go: planned moves of masters, which the clients must not notice.
//
// Checks:
//
//   - check.go: no message is missing, repeated or out of order.
//   - exceptions.go: all that the checks let pass.
//   - attempts.go, retries.go, fates.go, books.go: delivery counts, delays of retries, the messages of MQTT, and exact counts.
//   - witness.go: follows the metadata, for the checks that need them.
//   - agreement.go, changes.go: all nodes apply the same log, and the operators' changes fit into one order.
//   - placements.go, refills.go, second_disk.go, flushes.go: copies keep their places and are filled again, and a confirm means the disks
//     that it should.
//   - outages.go: a queue that is down continues as operators are told.
//   - fitness.go: since when no fault has disturbed a node, for the checks that excuse a disturbed one.
//   - copies.go, scrub.go: all copies are equal in the end, once the scrubber has found the damage.
//   - limits.go, expenses.go: alarms block the publishers, and the use of memory, disks and the network stays within bounds.
//   - truth.go: what the nodes report and forecast is true.
//
// # Names of the test files
//
// The beginning of a name is its subject:
//
//   - staged_*: staged cases of failures that once happened. Their common helpers are in staged_test.go and staging_test.go.
//   - adoption_*, backup_*, standby_*: the tools that move a virtual host, make and restore backups, and keep a standby site.
//   - copies_*, effects_*, groups_*, removals_*, scarcity_*, workers_*: the kinds of history with those names, which docs/testing.md describes.
//     A history of copies ends with trials of a returning backlog: copies_trial_test.go has their steps, and copies_returns_test.go has
//     their rules.
//   - truth_*: the nodes' reports and forecasts.
//   - Any other name, such as quorum_test.go, has the staged cases or the histories of that subject, or tests the file of the same name.
//
// A file with "history" in its name plays random histories. The end of a name is the build tag: *_ci_test.go, *_soak_test.go and
// *_replay_test.go. A subject's untagged file has its helpers and the few cases that "make test" plays.
//
// # Adding a fault
//
//  1. Write a function that breaks something at a node and returns the function that mends it, like flap (faults.go). Draw all random
//     numbers from its argument.
//  2. Append it to Faults (faults.go) with a name and its Traits (faults.go). Leave the first four entries in place, since the histories
//     draw their crashes from them. A longer list gives most seeds other faults, but saved scenarios name theirs.
//  3. If the nodes can forecast the fault's outcome, add its name to plans (truth.go). If they must report the node as absent, add the
//     name to visible (truth.go).
//  4. Run "make simulate". To get the fault for certain, copy a file of testdata/scenarios, name the fault in one of its strikes, and run
//     "make replay SCENARIO=FILE".
//
// # Adding a rule
//
//  1. Put the check where its facts are. A rule about what clients saw goes into judge.event (check.go), and a forged history that breaks
//     it into TestChecks (check_test.go). A rule about the metadata is called from witness.observe (witness.go). A rule about the final
//     state is called from stage.inspect (play_test.go). Any client or check can fail the history with History.complain (history.go), and
//     stage.judge (play_test.go) reports all complaints.
//  2. If the manual allows a case that breaks the rule, declare that case with except (exceptions.go), quoting the manual's sentence, and
//     ask exception.allows (exceptions.go) in the check. TestExceptionsAreDocumented (exceptions_test.go) looks for the sentence.
//  3. Add a fault of the product that breaks the rule to testdata/planted.txt. An entry has five lines: a name, the file, "- " and a text
//     that occurs once in the file, "+ " and its replacement, and the test that must fail. In the replacement, FAULT is true while the
//     fault is switched on. TestPlantsFitTheCode (plants_test.go) checks the quotation.
//  4. See the rule catch the fault, with TestPlanted (planted_soak_test.go): FIND=NAME go test -tags soak -run 'TestPlanted$'
//
// # Adding a kind of history
//
//  1. Add a constant beside queuesKind (scenario.go), and list it in Scenario.check (scenario.go).
//  2. If the seed alone decides the history, list the kind in Scenario.seedAlone (scenario.go). Otherwise write its scenario in
//     plot.scenario (plot.go). Describe it in Scenario.cast (scenario.go).
//  3. Write the function that plays it, like playWorkers (workers_history_test.go), and enter the function in players (runner_test.go).
//  4. Add a test that calls playSeeds (history_test.go), like TestWorkerHistories (workers_history_ci_test.go), and a row to the table of
//     kinds in docs/testing.md.
//
// # Adding a staged case
//
//  1. Add a test whose name begins with TestStaged to the subject's file with the tag ci. It gets a running cluster from
//     stageOn (staged_test.go).
//  2. Use the helpers: Cluster.roles (staging_test.go) tells the leader from the other nodes, Cluster.fill (staging_test.go) declares and
//     fills a queue, and Node.Kill (cluster.go) and Cluster.cut (faults.go) are faults.
//  3. Wait for the moment that matters with Cluster.logs (staging_test.go), Node.sees (staging_test.go) or Cluster.Eventually (cluster.go).
//     Time is virtual, so a long wait costs little.
package simulation
