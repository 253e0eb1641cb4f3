package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// backlogPrefix begins the names of the queues whose messages nobody consumes during an adoption.
const backlogPrefix = "backlog "

// Route says where a publisher's messages go.
type Route struct {
	Name          string // of a route that can be played alone
	Exchange, Key string
	Queues        []string
	Transactions  bool          // instead of confirms
	Transient     bool          // its messages; the queues must keep them all the same
	Delay         time.Duration // for which the exchange holds messages back, if it is not 0
	STOMP, AMQP10 bool          // its publisher speaks that
	// Far routes begin in the far cluster.
	Far bool
	// Via are the queues from which a bridge moves the messages to Queues. Setup makes the bridge; it may be repeated.
	Via   []string
	Setup func(*Cluster) error
	// Latecomer makes Exchange an x-recent-history exchange, to which the queue of that name is bound now and then.
	Latecomer string
}

// label is what scenarios call the route.
func (r Route) label() string { return cmp.Or(r.Name, r.Key, r.Exchange) }

// Queue is a queue of a Topology.
type Queue struct {
	Name string
	// Letters are the queues that its dead letters go to.
	Letters []string
	// Limit and TTL have messages go to Letters without a client's doing, if they are not 0. Such a queue is polled.
	Limit int
	TTL   time.Duration
	// Retry is how long a message waits when it is first given back, if it is not 0.
	Retry time.Duration
	// AutoAck queues have a consumer with automatic acknowledgement.
	AutoAck bool
	// Ranked queues deliver by priority.
	Ranked bool
	// SingleActive queues have several consumers, which take turns.
	SingleActive bool
	// Members makes it a quorum queue, whose dead letters arrive at least once, if it is not 0.
	Members int
	// Stream makes it a stream with so many Members.
	Stream bool
	// Room is how many messages it takes before it refuses more, if it is not 0. No client publishes to it.
	Room int
	// STOMP or AMQP10 is what its consumer speaks.
	STOMP, AMQP10 bool
	// Far queues are in the far cluster.
	Far bool
	// Bridged queues have a bridge as their only consumer.
	Bridged bool
	// Repeats: messages are published to it again after a failure, so they may come twice, unmarked, and out of order.
	Repeats bool
	// FromReserve: it has continued from a copy whose synchronisation was cut short, and gets dead letters.
	FromReserve bool
	// Regains: it has continued without some messages, which other copies may bring back later.
	Regains bool
	// Reverts: with Regains, it may have continued from a stale copy, and so repeat messages that consumers hold or have settled.
	Reverts bool
	// LettersRepeat: it gets the dead letters of a queue that Reverts.
	LettersRepeat bool
	// InOrder: with Repeats, the first copies of a publisher's messages keep their order.
	InOrder bool
	// Crossings is through how many different federation links a message may have come, if it is not 0.
	Crossings int
}

func (q *Queue) addArguments(args rabbit.Table) {
	if q.TTL > 0 {
		args["x-message-ttl"] = q.TTL.Milliseconds()
	}
	if q.Limit > 0 {
		args["x-max-length"] = int64(q.Limit)
	}
	if q.Retry > 0 {
		args["x-delayed-retry-type"], args["x-delayed-retry-min"] = "all", q.Retry.Milliseconds()
		args["x-delayed-retry-max"] = 2 * q.Retry.Milliseconds()
	}
	if q.Ranked {
		args["x-max-priority"] = int64(priorities - 1)
	}
	if q.SingleActive {
		args["x-single-active-consumer"] = true
	}
	if q.Room > 0 {
		args["x-max-length"], args["x-overflow"] = int64(q.Room), "reject-publish"
	}
	if q.Stream {
		args["x-queue-type"], args["x-initial-cluster-size"] = "stream", int64(q.Members)
	} else if q.Members > 0 {
		args["x-queue-type"], args["x-quorum-initial-group-size"] = "quorum", int64(q.Members)
	}
	if q.Members > 0 && q.Letters != nil {
		args["x-dead-letter-strategy"], args["x-overflow"] = "at-least-once", "reject-publish"
	}
}

// mirrors is how many mirrors the queue has in a cluster at rest, under the policy mirrored.
func (q *Queue) mirrors(nodes int) int {
	if q.Members > 0 {
		return min(q.Members, nodes) - 1
	}
	return nodes - 1
}

func (q *Queue) mayRepeat() bool {
	return republished.allows(q.Repeats) || reserveLetter.allows(q.FromReserve) || q.LettersRepeat
}

func (q *Queue) polled() bool { return q.Limit > 0 || q.TTL > 0 }

// Topology is what the clients of a history use.
type Topology struct {
	Routes []Route
	Queues []Queue
}

var topology = Topology{
	Routes: []Route{
		{Key: "single", Queues: []string{"single"}},
		{Exchange: "both", Queues: []string{"left", "right"}},
		{Key: "rejecting", Queues: []string{"rejecting"}},
		{Key: "expiring", Queues: []string{"expiring"}},
		{Key: "limited", Queues: []string{"limited"}},
		{Key: "alone", Queues: []string{"alone"}},
		{Key: "ledger", Queues: []string{"ledger"}, Transactions: true},
		{Key: "ranked", Queues: []string{"ranked"}},
	},
	Queues: []Queue{
		{Name: "single"}, {Name: "left"}, {Name: "right"}, {Name: "ledger"}, {Name: "alone"}, {Name: "ranked", Ranked: true},
		{Name: "rejecting", Letters: []string{"letters1", "letters2"}}, {Name: "letters1"}, {Name: "letters2"},
		{Name: "expiring", TTL: 1500 * time.Millisecond, Letters: []string{"late"}}, {Name: "late"},
		{Name: "limited", Limit: 10, Letters: []string{"dropped"}}, {Name: "dropped"},
	},
}

// newer are the routes and queues that a history adds once all its nodes run the present version.
var newer = Topology{
	Routes: []Route{
		{Name: importsRoute, Key: "voted", Queues: []string{"voted"}, Transient: true},
		{Key: "keeping", Queues: []string{"keeping"}, Transient: true},
		{Key: "log", Queues: []string{"log"}, Transient: true},
		{Name: "turns", Key: "sole", Queues: []string{"sole"}},
		{Name: "voted turns", Key: "sole voted", Queues: []string{"sole voted"}},
		{Name: "history", Exchange: "news", Queues: []string{"subscriber"}, Latecomer: "latecomer"},
		{Name: "delays", Exchange: "later", Queues: []string{"due", "narrow due"}, Delay: 700 * time.Millisecond},
		{Name: "retries", Key: "retrying", Queues: []string{"retrying"}},
		{Name: "voted backoff", Key: "retrying voted", Queues: []string{"retrying voted"}},
	},
	Queues: []Queue{
		{Name: "voted", Members: 3}, {Name: "keeping", Members: 5, Letters: []string{"kept", "narrow kept"}},
		{Name: "kept", Members: 3}, {Name: "narrow kept", Room: 20}, {Name: "due"}, {Name: "narrow due", Room: 8},
		{Name: "sole", SingleActive: true}, {Name: "sole voted", Members: 3, SingleActive: true},
		{Name: "log", Members: 3, Stream: true}, {Name: "subscriber"}, {Name: "latecomer", Repeats: true},
		{Name: "retrying", Retry: 2 * time.Second, Letters: []string{"given up"}}, {Name: "given up"},
		{Name: "retrying voted", Members: 3, Retry: 2 * time.Second},
	},
}

// automatic is the route whose consumer acknowledges nothing.
var automatic = Topology{
	Routes: []Route{{Key: "automatic", Queues: []string{"automatic"}}},
	Queues: []Queue{{Name: "automatic", AutoAck: true}},
}

// with returns both topologies as one.
func (t *Topology) with(other *Topology) *Topology {
	return &Topology{Routes: slices.Concat(t.Routes, other.Routes), Queues: slices.Concat(t.Queues, other.Queues)}
}

// some is a topology with so many of the routes, and the queues that those lead to.
func (t *Topology) some(rng *rand.Rand, routes int) *Topology {
	var chosen []Route
	for _, i := range rng.Perm(len(t.Routes))[:routes] {
		chosen = append(chosen, t.Routes[i])
	}
	return t.part(chosen)
}

// labels are those of the routes.
func (t *Topology) labels() (labels []string) {
	for _, r := range t.Routes {
		labels = append(labels, r.label())
	}
	return labels
}

// labelled is a topology with the routes that have those labels.
func (t *Topology) labelled(labels []string) *Topology {
	var routes []Route
	for _, label := range labels {
		routes = append(routes, t.Routes[slices.Index(t.labels(), label)])
	}
	return t.part(routes)
}

func (t *Topology) part(routes []Route) *Topology {
	part := &Topology{Routes: routes}
	for _, r := range routes {
		firsts := slices.Concat(r.Via, r.Queues)
		if r.Latecomer != "" {
			firsts = append(firsts, r.Latecomer)
		}
		for _, first := range firsts {
			for _, name := range append([]string{first}, t.queue(first).Letters...) {
				part.Queues = append(part.Queues, *t.queue(name))
			}
		}
	}
	return part
}

// needsFar says whether a route begins or ends in the far cluster.
func (t *Topology) needsFar() bool {
	return slices.ContainsFunc(t.Routes, func(r Route) bool { return r.Far }) || slices.ContainsFunc(t.Queues, func(q Queue) bool { return q.Far })
}

// expects says whether a queue is part of the topology, belongs to one of its exchanges, was imported, or
// is one of an errand or a backlog.
func (t *Topology) expects(name string) bool {
	return t.queue(name).Name != "" || state.IsHoldingQueue(name) || strings.HasPrefix(name, importPrefix) ||
		strings.Contains(name, errandPrefix) || strings.HasPrefix(name, backlogPrefix) || strings.HasPrefix(name, sortingPrefix)
}

// publishers are the names of those who use the routes.
func (t *Topology) publishers() (names []string) {
	for i := range t.Routes {
		names = append(names, fmt.Sprint("p", i))
	}
	return names
}

func (t *Topology) queue(name string) *Queue {
	for i := range t.Queues {
		if t.Queues[i].Name == name {
			return &t.Queues[i]
		}
	}
	return &Queue{}
}

// route finds where a publisher's messages go by its name, p0 to pN.
func (t *Topology) route(publisher string) *Route {
	var i int
	if _, err := fmt.Sscanf(publisher, "p%d", &i); err != nil || i >= len(t.Routes) {
		return &Route{}
	}
	return &t.Routes[i]
}

// mirrored never gives up a message: a queue whose synchronised copies are all gone waits for one of them.
const mirrored = `{"ha-mode":"all","ha-sync-mode":"automatic","ha-promote-on-failure":"when-synced","ha-promote-on-shutdown":"when-synced"}`

// blocking is mirrored with queues that stand still while they are synchronised.
const blocking = `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-strategy":"blocking","ha-promote-on-failure":"when-synced"}`

// fewer is mirrored with two copies.
const fewer = `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic","ha-promote-on-failure":"when-synced","ha-promote-on-shutdown":"when-synced"}`

// The plain policies set nothing but the number of copies. Under them, synchronisation is manual, and an unsynchronised
// mirror takes over after a crash.
const (
	plainAll = `{"ha-mode":"all"}`
	plainTwo = `{"ha-mode":"exactly","ha-params":2}`
)

// setPolicy mirrors all queues but the one that is alone.
func setPolicy(n *Node, definition string) error {
	return order(n, admin.SetPolicy, info.Policy{VHost: "/", Name: "ha", Pattern: "^(?!alone)", ApplyTo: "queues", Definition: info.JSON(definition)})
}

// declare makes the topology. Each queue is declared through another node, where its master begins.
func (t *Topology) declare(c *Cluster) error {
	if t.needsFar() {
		far := &Topology{Queues: slices.DeleteFunc(slices.Clone(t.Queues), func(q Queue) bool { return !q.Far })}
		if err := far.declareIn(c.far); err != nil {
			return err
		}
	}
	near := &Topology{Routes: t.Routes, Queues: slices.DeleteFunc(slices.Clone(t.Queues), func(q Queue) bool { return q.Far })}
	err := near.declareIn(c)
	for _, r := range t.Routes {
		if err == nil && r.Setup != nil {
			err = r.Setup(c)
		}
	}
	return err
}

func (t *Topology) declareIn(c *Cluster) error {
	if err := setPolicy(c.Nodes[0], mirrored); err != nil {
		return err
	}
	var channels []*rabbit.Channel
	for _, n := range c.Nodes {
		conn, err := n.Dial()
		if err != nil {
			return err
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		channels = append(channels, ch)
	}
	ch := channels[0]
	err := ch.ExchangeDeclare("both", "fanout", true, false, false, false, nil)
	for _, r := range t.Routes {
		kind, args := "x-delayed-message", rabbit.Table{"x-delayed-type": "fanout"}
		if r.Latecomer != "" {
			kind, args = "x-recent-history", rabbit.Table{"x-recent-history-length": historyLength}
		}
		if r.Delay > 0 || r.Latecomer != "" {
			err = errors.Join(err, ch.ExchangeDeclare(r.Exchange, kind, true, false, false, false, args))
		}
	}
	for i := range t.Queues {
		q, args := &t.Queues[i], rabbit.Table{}
		if q.Letters != nil {
			args["x-dead-letter-exchange"] = "from " + q.Name
			err = errors.Join(err, ch.ExchangeDeclare("from "+q.Name, "fanout", true, false, false, false, nil))
		}
		q.addArguments(args)
		through := channels[i%len(channels)]
		if q.Name == "alone" {
			through = ch // the first node never loses its data
		}
		_, declared := through.QueueDeclare(q.Name, true, false, false, false, args)
		err = errors.Join(err, declared)
	}
	for _, q := range t.Queues {
		for _, to := range q.Letters {
			err = errors.Join(err, ch.QueueBind(to, "", "from "+q.Name, false, nil))
		}
	}
	for _, r := range t.Routes {
		for _, to := range r.Queues {
			if r.Exchange != "" {
				err = errors.Join(err, ch.QueueBind(to, "", r.Exchange, false, nil))
			}
		}
	}
	return err
}
