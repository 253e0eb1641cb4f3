package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/federation"
)

// farURI leads to the only node of the far cluster.
const farURI = "amqp://guest:guest@f1"

// shovelRoom is so little that shovels often hold messages which their destination has refused.
const shovelRoom = 12

// bridged are the routes on which a shovel or a federation link moves the messages.
var bridged = Topology{
	Routes: []Route{
		{Name: "local shovel", Key: "heap", Via: []string{"heap"}, Queues: []string{"shovelled"},
			Setup: shovel("amqp://", "heap", "amqp://", "shovelled")},
		{Name: "pushing shovel", Key: "outgoing", Via: []string{"outgoing"}, Queues: []string{"pushed"},
			Setup: shovel("amqp://", "outgoing", farURI, "pushed")},
		{Name: "pulling shovel", Far: true, Key: "incoming", Via: []string{"incoming"}, Queues: []string{"pulled"},
			Setup: shovel(farURI, "incoming", "amqp://", "pulled")},
		{Name: "federated queue", Far: true, Key: "upstream", Via: []string{"upstream"}, Queues: []string{"downstream"}, Setup: federateQueue},
		{Name: "federated exchange", Far: true, Exchange: "amq.fanout", Queues: []string{"following"}, Setup: federateExchange},
		{Name: "stream shovel", Key: "journal", Via: []string{"journal"}, Queues: []string{"copied"}, Setup: shovelStream},
		{Name: "both ways", Far: true, Key: "jobs there", Via: []string{"jobs there"}, Queues: []string{"jobs here"},
			Setup: federateBothWays},
	},
	Queues: []Queue{
		{Name: "heap", Bridged: true}, {Name: "shovelled", Repeats: true, Room: shovelRoom},
		{Name: "outgoing", Bridged: true}, {Name: "pushed", Far: true, Repeats: true, Room: shovelRoom},
		{Name: "incoming", Far: true, Bridged: true}, {Name: "pulled", Repeats: true, Room: shovelRoom},
		{Name: "upstream", Far: true, Bridged: true}, {Name: "downstream", Repeats: true},
		{Name: "following", Repeats: true},
		{Name: "journal", Members: 3, Stream: true, Bridged: true}, {Name: "copied", Repeats: true, Room: shovelRoom},
		{Name: "jobs there", Far: true, Bridged: true}, {Name: "jobs here", Repeats: true, Crossings: 1},
	},
}

func (c *Cluster) setParameter(component, value string) error {
	return order(c.Nodes[0], admin.SetParameter, admin.ParameterChange{VHost: "/", Component: component, Name: "bridge", Value: value})
}

func shovel(fromURI, from, toURI, to string) func(*Cluster) error {
	return func(c *Cluster) error {
		return c.setParameter("shovel", fmt.Sprintf(`{"src-uri":%q,"src-queue":%q,"dest-uri":%q,"dest-queue":%q}`, fromURI, from, toURI, to))
	}
}

// shovelStream returns when the shovel runs: it begins at the stream's end.
func shovelStream(c *Cluster) error {
	if err := shovel("amqp://", "journal", "amqp://", "copied")(c); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		running := false
		err := n.Ask(func(ctx context.Context, a admin.Node) error {
			all, err := admin.ShovelsOfNode.All(ctx, a, admin.None{})
			for ; err == nil && len(all) > 0 && all[0].State != "running"; all, err = admin.ShovelsOfNode.All(ctx, a, admin.None{}) {
				time.Sleep(50 * time.Millisecond)
			}
			running = len(all) > 0
			return err
		})
		if err != nil || running {
			return err
		}
	}
	return errors.New("no node runs the shovel")
}

// federateBothWays has two queues follow each other. Only the one here has consumers, so no message has a reason to go back.
func federateBothWays(c *Cluster) error {
	var near []string
	for _, n := range c.Nodes {
		near = append(near, fmt.Sprintf(`"amqp://guest:guest@%s"`, n.Machine.Name))
	}
	follow := func(side *Cluster, name, uris, upstream string) error {
		return errors.Join(
			side.setParameter("federation-upstream", fmt.Sprintf(`{"uri":[%s],"queue":%q}`, uris, upstream)),
			side.federatePolicy("queues", name, strings.Replace(mirrored, "{", `{"federation-upstream":"bridge",`, 1)))
	}
	return errors.Join(follow(c, "jobs here", strconv.Quote(farURI), "jobs there"), follow(c.far, "jobs there", strings.Join(near, ","), "jobs here"))
}

// crossings is how many links a message has come through, counting each once.
func crossings(d *rabbit.Delivery) int {
	visits, _ := d.Headers["x-received-from"].([]any)
	return len(visits)
}

// federate has the objects of a name follow the far cluster.
func (c *Cluster) federate(kind, name, definition string) error {
	return errors.Join(
		c.setParameter("federation-upstream", fmt.Sprintf(`{"uri":%q,"queue":"upstream"}`, farURI)),
		c.federatePolicy(kind, name, definition))
}

func (c *Cluster) federatePolicy(kind, name, definition string) error {
	return order(c.Nodes[0], admin.SetPolicy, info.Policy{
		VHost: "/", Name: "federated", Pattern: "^" + name + "$", ApplyTo: kind, Priority: 1, Definition: info.JSON(definition),
	})
}

func federateQueue(c *Cluster) error {
	return c.federate("queues", "downstream", strings.Replace(mirrored, "{", `{"federation-upstream":"bridge",`, 1))
}

// federateExchange returns when the link has its queue at the upstream: what is published before that goes nowhere.
func federateExchange(c *Cluster) error {
	if err := c.federate("exchanges", "amq.fanout", `{"federation-upstream":"bridge"}`); err != nil {
		return err
	}
	return c.far.Nodes[0].Ask(func(ctx context.Context, a admin.Node) error {
		for {
			bindings, err := admin.ListBindings.All(ctx, a, admin.BindingFilter{VHost: "/"})
			if err != nil || slices.ContainsFunc(bindings, func(b info.Binding) bool {
				return b.Source == "amq.fanout" && strings.HasPrefix(b.Destination, federation.BufferPrefix)
			}) {
				return err
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// farFault ends a node of the far cluster, or breaks the paths to that cluster from one node or from all.
var farFault = Fault{"fault of the far cluster, seen from", 0, func(n *Node, rng *rand.Rand) (mend func()) {
	far := n.c.far
	if rng.IntN(2) == 0 {
		f, struck := oneOf(rng, Faults[:3]...), oneOf(rng, far.Nodes...)
		n.c.Note(f.Name + ": " + struck.Name())
		return f.Do(struck, rng)
	}
	near, change := oneOf(rng, []*Node{n}, n.c.Nodes), oneOf(rng, cutting, refusing)
	n.c.Note(fmt.Sprintf("%d nodes do not reach it", len(near)))
	set := func(on bool) {
		for _, a := range near {
			for _, b := range far.Nodes {
				n.c.net.set(a.Machine.Name, b.Machine.Name, func(p *Path) { change(p, on) })
				n.c.net.set(b.Machine.Name, a.Machine.Name, func(p *Path) { change(p, on) })
			}
		}
	}
	set(true)
	return func() { set(false) }
}}
