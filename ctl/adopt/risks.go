package adopt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/exchange"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// risks are the names that --accept takes (docs/migrating/adopt.md, Accept a risk).
var risks = []string{
	"temporary-queues", "streams", "limits", "delivery-limit", "auto-ack", "delayed", "links", "hash-order", "exchange-types",
	"stream-shovels", "mqtt", "binding-values", "paused", "retries", "arguments",
}

// lowDeliveryLimit is the lowest delivery limit that is safe for a move. A reconnect, the attempts of one mover and that mover's failure
// can together use up a lower one.
const lowDeliveryLimit = 5

// finding warns of something that a move between the clusters does not preserve. If it can cost messages or their order, risk is the name
// by which the operator must accept it. about names the queues, clients or links concerned.
type finding struct {
	risk, text string
	about      []string
}

func (f finding) String() string {
	if f.risk == "" {
		return f.text + ": " + listNames(f.about)
	}
	return fmt.Sprintf("%s: %s (--accept %s)", f.text, listNames(f.about), f.risk)
}

// inventory describes a virtual host in the cluster that serves it (its home), before a move. The findings are derived from it. "The way
// back" is the move from Warren to the old cluster, and links are shovels and federation upstreams.
type inventory struct {
	snapshot
	topology  topology
	consumers []consumer
	links     []link
	// streamShovels names the shovels that may read a stream.
	streamShovels []string
	// unmovableLinks names the links that use a virtual host which cannot move back with them.
	unmovableLinks []string
	// foreignLinks are the links of other virtual hosts that would go on using this one in the old cluster.
	foreignLinks []string
	// linkedToOldNodes names the links whose URIs point to a node of the old cluster. It is set before a switch to Warren.
	linkedToOldNodes []string
	// alternates maps each exchange to its alternate exchange, from an argument or a policy.
	alternates map[string]string
	// losingAlternate are the exchanges whose alternate exchange the other cluster's policies change.
	losingAlternate []string
	// types are the exchange types of the old cluster, on the way back.
	types []string
	// release is the old cluster's version. It is set when an adoption starts and on the way back.
	release release
	// mqttPorts are the old cluster's listeners for MQTT. They are set when an adoption starts.
	mqttPorts []string
	// tables are Warren's tables of MQTT that may have rows, on the way back.
	tables []string
	// displaced names the streams with retention that have messages which exist only in the other cluster.
	displaced []string
	// destinationQueues holds the queues as the other cluster will have them. back is true on the way back.
	destinationQueues []queue
	back              bool
}

// takeInventory lists the topology, consumers and links of the home, in addition to the queues and clients in has.
func takeInventory(ctx context.Context, home side, has snapshot) (e inventory, err error) {
	e.snapshot = has
	if e.topology, err = home.topology(ctx); err == nil {
		e.consumers, _, err = home.consumers(ctx)
	}
	if err == nil {
		e.links, err = home.links(ctx)
	}
	if warren, isHere := home.(warrenSide); isHere && err == nil {
		e.tables, err = warren.nonEmptyMQTTTables(ctx, func(q info.Queue) uint64 { return q.Messages })
	}
	// whether a quorum queue behind a hash exchange is empty decides the risks for the other shards
	if o, isOld := home.(rabbitSide); isOld && err == nil {
		shards := e.topology.shards()
		o.recountEmpty(ctx, e.queues, func(q queue) bool {
			hashes, _ := shards.hashesOf(q.Name)
			return q.Type == quorum && !q.uncounted && len(hashes) > 0
		})
		o.countOverdue(ctx, e.queues)
	}
	e.streamShovels = streamShovels(ctx, home, e.links)
	return e, err
}

// findings lists all that a move would not carry over as it is, each with the queues, clients or links concerned.
func (e inventory) findings() (all []finding) {
	add := func(risk, text string, about []string) {
		if len(about) > 0 {
			all = append(all, finding{risk, text, slices.Compact(slices.Sorted(slices.Values(about)))})
		}
	}
	queues := func(f func(queue) bool) []string { return names(e.queues, f) }
	// ahead names the long queues, which are copied before the cutover while their consumers wait. moving names the queues that the move
	// empties. shards records which queues are behind consistent-hash exchanges.
	ahead, moving, shards := longQueues(e.queues), queues(queue.isMovable), e.topology.shards()
	temporary := func(q queue) bool { return q.Exclusive || q.AutoDelete }
	add("temporary-queues", "exclusive and auto-delete queues do not move, and their messages are lost",
		queues(func(q queue) bool { return temporary(q) && q.mayHold() }))
	// The two clusters map hash keys to different queues, so one sharded queue may receive the messages of the others. hashed is the total
	// of all sharded queues.
	sharded := queues(func(q queue) bool { hashes, _ := shards.hashesOf(q.Name); return len(hashes) > 0 })
	var hashed load
	for _, q := range e.queues {
		if slices.Contains(sharded, q.Name) {
			hashed = load{hashed.messages + q.Messages, hashed.bytes + q.Bytes}
		}
	}
	e.streamFindings(add)
	add("limits", "these queues drop messages by length, and get longer during the move; let them get short first",
		queues(func(q queue) bool {
			outgrows := q.wouldDrop(2*q.Messages) && slices.Contains(ahead, q.Name) // a long queue is allowed for at twice its length
			getsOthers := hashed.messages > 0 && q.wouldDrop(hashed.messages) && slices.Contains(sharded, q.Name)
			return outgrows || getsOthers
		}))
	add("limits", "these queues exceed their length limits with what their consumers hold, and drop their oldest messages when those "+
		"reconnect; raise the limits, or let the queues get shorter", filterMap(e.queues, func(q queue) (string, bool) {
		return fmt.Sprintf("%s (%d of %d held)", q.Name, q.Unacknowledged, q.Messages), q.isMovable() && q.Unacknowledged > 0 && q.wouldDrop(q.Messages)
	}))
	add("limits", "the other cluster's policies or arguments for these queues can drop what arrives; change them there",
		e.queuesAtRisk(sharded, hashed))
	add("limits", "the other cluster's policies take the alternate exchange from these exchanges, which can then drop what no binding matches; "+
		"change them there", e.losingAlternate)
	add("limits", "these queues can drop, by length or age, what expires in long queues while their consumers wait; let the long queues get short, "+
		"or raise the limits and route the dead letters to a queue that keeps them, in both clusters, unless no message expires during the move", e.waitingLosses(ahead))
	add("limits", "the messages of delay queues begin their time to live anew and fall due together, which overflows these queues; "+
		"raise their limits, or let the delay queues get shorter", e.overflowingDelayTargets())
	e.expiryFindings(add, shards, ahead)
	add("delivery-limit", fmt.Sprintf("a move that is interrupted counts as a delivery; raise the limit to %d first", lowDeliveryLimit),
		queues(func(q queue) bool {
			limit, ok := q.limit("delivery-limit")
			return ok && limit < lowDeliveryLimit && q.Type == quorum && q.mayHold()
		}))
	add("auto-ack", "consumers without acknowledgements lose what is under way when they reconnect", filterMap(e.consumers, func(c consumer) (string, bool) {
		return c.Queue.Name, !c.Acks && slices.Contains(moving, c.Queue.Name)
	}))
	add("delayed", "delayed messages cannot all be counted, and come over when they are due; finish after the longest delay",
		e.exchanges(func(name, kind string) bool {
			return kind == exchange.Delayed && !slices.ContainsFunc(e.queues, func(q queue) bool { return q.Name == state.HoldingQueue(name) })
		}))
	e.linkFindings(add)
	add("hash-order", "waiting messages stay in their queue, and the later ones of their key may reach another; let the queues get empty first",
		shards.orderBreakingExchanges(e.queues))
	add("exchange-types", "the old cluster lacks the plugin for these exchanges, which stay behind with their bindings",
		e.exchanges(func(_, kind string) bool { return len(e.types) > 0 && !slices.Contains(e.types, kind) }))
	e.bindingFindings(add)
	e.releaseFindings(add)
	e.extensionFindings(add)
	// The remaining findings have no risk: they are warnings that the operator need not accept.
	add("", uncountedQueues, e.uncounted())
	add("", "exclusive and auto-delete queues do not move; their clients declare them again",
		queues(func(q queue) bool { return temporary(q) && !q.mayHold() }))
	add("", "the messages of streams get the time at which they are copied, which counts for retention and for starts by time", queues(queue.isStream))
	add("", "consumers of long queues wait while these are copied", ahead)
	add("", "keys of hash exchanges get other queues, and their waiting messages go along",
		e.exchanges(func(name, _ string) bool { return shards.hashes[name] }))
	add("", "the history of exchanges starts empty", e.exchanges(func(_, kind string) bool { return kind == exchange.History }))
	add("", "logins by certificate cannot be passed through; stop these clients for the switch",
		filterMap(e.clients, func(c client) (string, bool) { return c.label(), c.Mechanism == "EXTERNAL" }))
	add("", e.protocolWarning("STOMP", "queues and durable subscriptions"), e.clientsUsing("STOMP"))
	add("", e.protocolWarning("AMQP 1.0", "queues"), e.clientsUsing("AMQP 1"))
	add("", "Warren does not speak the protocol of these clients, so they cannot follow the switch", e.clientsUsing("stream"))
	e.deviceFindings(add)
	add("", "shovels with src-delete-after begin their count again", filterMap(e.links, func(l link) (string, bool) { return l.Name, l.counts() }))
	add("", "shovels and federation upstreams move with the virtual host", filterMap(e.links, func(l link) (string, bool) { return l.Name, true }))
	return all
}

// streamFindings adds the findings about the offsets and the retention of streams.
func (e inventory) streamFindings(add func(risk, text string, about []string)) {
	if e.back {
		add("streams", "the offsets of streams change if retention has removed messages that the old cluster lacks, if the move is interrupted, "+
			"and where RabbitMQ begins a segment",
			names(e.queues, queue.isStream))
	} else {
		add("streams", "RabbitMQ keeps up to a segment more than these streams' max-length-bytes, and Warren removes that at once",
			names(e.queues, func(q queue) bool { return q.isStream() && q.has("max-length-bytes") }))
	}
	add("limits", "retention can remove messages that these streams have only in the other cluster; copy them with a shovel", e.displaced)
}

// linkFindings adds the findings about shovels and federation links.
func (e inventory) linkFindings(add func(risk, text string, about []string)) {
	add("links", "shovels from an exchange and federated exchanges lose what waits for them, and what is published until they run again",
		filterMap(e.links, func(l link) (string, bool) { return l.Name, e.fromExchange(l) }))
	add("links", "these queues do not move, so the shovels and federation links that read them, wherever those run, lose what is published "+
		"until they have declared them in the other cluster; RabbitMQ cannot federate an exchange from Warren at all", names(e.queues, func(q queue) bool { return ownedByLink(q.Name) }))
	// unnamed says that a temporary queue with a name chosen by the broker exists, as a shovel declares one to read an exchange.
	unnamed := slices.ContainsFunc(e.queues, func(q queue) bool { return q.hasReservedName() && (q.Exclusive || q.AutoDelete) })
	add("links", "these shovels are defined elsewhere, and if they read an exchange, they lose what is published until they have reconnected",
		filterMap(e.clients, func(c client) (string, bool) {
			name := textOf(c.Properties, "connection_name")
			return name, unnamed && strings.HasPrefix(name, "Shovel ") && !c.belongsTo(e.links)
		}))
	add("links", "these shovels or upstreams use a virtual host that is not being adopted, and would use its namesake in the old cluster",
		e.unmovableLinks)
	add("links", "these shovels or upstreams go on using the old cluster, which drops what only a newer binding matches; switch their "+
		"virtual hosts first", e.foreignLinks)
	add("links", "these shovels or upstreams name a node of the old cluster, so they miss Warren's messages and newer bindings; "+
		"give them a URI without a host, such as amqp://", e.linkedToOldNodes)
	add("stream-shovels", e.streamShovelWarning(), e.streamShovels)
}

// clientsUsing names the clients of some protocols.
func (e inventory) clientsUsing(protocols ...string) []string {
	return filterMap(e.clients, func(c client) (string, bool) {
		return c.label() + " (" + c.Protocol + ")", c.usesProtocol(protocols...)
	})
}

// protocolWarning returns the warning for clients of a protocol that Warren cannot pass through. kept names what the clients will find in
// Warren after the switch.
func (e inventory) protocolWarning(protocol, kept string) string {
	if e.back {
		return protocol + " clients are closed and cannot be passed through; point them to the old cluster afterwards"
	}
	return protocol + " clients cannot be passed through, and Warren refuses them until the switch; stop them for it, " +
		"and they find their " + kept + " at Warren's " + protocol + " port afterwards"
}

func (e inventory) streamShovelWarning() string {
	const cure = "; with a recent number as x-stream-offset they begin there"
	if e.back {
		return "shovels from a stream get a fixed x-stream-offset, and repeat the messages from there whenever RabbitMQ starts them"
	}
	return "shovels from a stream lose their offset, and copy the whole stream again so that they skip nothing" + cure
}

// filterMap maps all with f, and keeps the results for which f returns true.
func filterMap[T, U any](all []T, f func(T) (U, bool)) (out []U) {
	for _, one := range all {
		if name, ok := f(one); ok {
			out = append(out, name)
		}
	}
	return out
}

// exchanges names the exchanges for whose name and type f holds.
func (e inventory) exchanges(f func(name, kind string) bool) (out []string) {
	for _, x := range e.topology.Exchanges {
		if f(x.Name, x.Type) {
			out = append(out, x.Name)
		}
	}
	return out
}

// fromExchange reports whether a link may buffer its messages in a queue of its own, which is deleted with the link.
func (e inventory) fromExchange(l link) bool {
	var settings map[string]any
	_ = json.Unmarshal(l.Value, &settings) // an upstream set is not a JSON object, and runs nothing
	if l.Component == parameter.ComponentUpstream {
		return settings["resource-cleanup-mode"] != "never" && e.topology.hasExchangePolicy
	}
	return settings["src-exchange"] != nil
}

// accepted returns an error that lists the risks of the move which the operator has not accepted.
func (e inventory) accepted(accept []string) error {
	var lines, missing []string
	for _, f := range e.findings() {
		if f.risk != "" && !slices.Contains(accept, f.risk) {
			lines, missing = append(lines, f.String()), slices.Compact(append(missing, f.risk))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the move can lose messages or their order:\n  %s\nRemove the causes, or run the command again with --accept %s",
		strings.Join(lines, "\n  "), strings.Join(slices.Concat(accept, missing), ","))
}

// checkStreamTypes refuses a move if a name belongs to a stream in one cluster and to another type of queue in the other. The two could never be
// compared, so the move would not end.
func (e inventory) checkStreamTypes() error {
	emptied := names(e.queues, queue.isMovable)
	if unfit := names(e.destinationQueues, func(q queue) bool { return e.back && q.isStream() && slices.Contains(emptied, q.Name) }); len(unfit) > 0 {
		return fmt.Errorf("these queues are streams in the old cluster; delete them there: %s", listNames(unfit))
	}
	streams := names(e.queues, queue.isStream)
	unfit := names(e.destinationQueues, func(q queue) bool { return !q.isStream() && slices.Contains(streams, q.Name) })
	if len(unfit) == 0 {
		return nil
	}
	return fmt.Errorf("these streams are queues of another type in the other cluster; delete them there: %s", listNames(unfit))
}

// cureForReserved is the advice for queues whose names the old cluster cannot declare.
const cureForReserved = "consume their messages in Warren, or move them to a queue with another name"

// checkReservedNames refuses a way back on which messages would find no queue, because the old cluster cannot declare its name.
func (e inventory) checkReservedNames() error {
	holding := names(e.queues, func(q queue) bool { return q.movesOrIsCopied() && q.mayHold() })
	unfit := names(e.destinationQueues, func(q queue) bool { return q.absent && q.hasReservedName() && slices.Contains(holding, q.Name) })
	if !e.back || len(unfit) == 0 {
		return nil
	}
	return fmt.Errorf("RabbitMQ cannot declare queues whose names begin with 'amq.'; %s: %s", cureForReserved, listNames(unfit))
}
