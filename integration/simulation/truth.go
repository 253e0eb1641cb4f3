package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// What nodes say about their cluster is compared with what the simulation has done to it.

const (
	// missed is how soon every node must report a fault that others can see.
	missed = 4 * time.Second
	// outcomeTime is how soon after the end of a node its outcome is there: an election, the leases and the promotions.
	outcomeTime = 8 * time.Second
)

// answer puts a query to a node, and gives up after a limit.
func answer[A, R any](n *Node, limit time.Duration, query admin.Query[A, R], args A) (r R, err error) {
	if !n.runs() {
		return r, errors.New("it does not run")
	}
	err = n.askWithin(limit, func(ctx context.Context, a admin.Node) (err error) {
		r, err = query.Ask(ctx, a, args)
		return err
	})
	return r, err
}

func (n *Node) runs() bool { return n.run != nil && !isDone(n.run.done) }

func (n *Node) diagnose() (admin.Diagnosis, error) {
	return answer(n, 30*time.Second, admin.Examine, admin.Scope{})
}

// plans are what the forecast is asked before the faults that end a node.
var plans = map[string]func(node []string) admin.Plan{
	"kill":          func(node []string) admin.Plan { return admin.Plan{Fail: node} },
	"power failure": func(node []string) admin.Plan { return admin.Plan{Fail: node} },
	"stop":          func(node []string) admin.Plan { return admin.Plan{Stop: node} },
	"lost disk":     func(node []string) admin.Plan { return admin.Plan{LoseDisks: node} },
	"forget":        func(node []string) admin.Plan { return admin.Plan{LoseDisks: node, Remove: node} },
	"leave":         func(node []string) admin.Plan { return admin.Plan{Remove: node} },
}

// visible are the faults after which the other nodes cannot hear a node, or it cannot hear them.
var visible = []string{"kill", "stop", "power failure", "lost disk", "cut off", "mute", "deaf", "firewall", "suspended"}

// prediction is a forecast, with the queues that confirmed publishes when it was made.
type prediction struct {
	admin.StopOutcome
	what       string
	witness    *Node // it made the forecast, and is not the one that ends
	confirming []string
}

func confirming(q info.Queue) bool {
	return q.Confirms == info.ConfirmsReplicated || q.Confirms == info.ConfirmsOneDisk
}

// predict asks another node what a fault of n will do. It returns nil if the fault ends no node, or no other answers.
func (n *Node) predict(fault string) *prediction {
	plan, ends := plans[fault]
	i := slices.IndexFunc(n.c.Nodes, func(o *Node) bool { return o != n && o.runs() })
	if !ends || i < 0 || !n.runs() {
		return nil
	}
	p := &prediction{what: fault + " of " + n.Name(), witness: n.c.Nodes[i]}
	err := p.witness.askWithin(200*time.Millisecond, func(ctx context.Context, a admin.Node) (err error) {
		if p.StopOutcome, err = admin.Forecast.Ask(ctx, a, plan([]string{n.Name()})); err != nil {
			return err
		}
		return admin.ListQueues.Each(ctx, a, admin.QueueQuery{VHost: "/"}, func(q info.Queue) error {
			if confirming(q) && q.Durable && !q.Exclusive {
				p.confirming = append(p.confirming, q.Name)
			}
			return nil
		})
	})
	if err != nil {
		return nil
	}
	n.c.Note(fmt.Sprintf("forecast for %s: %q", p.what, p.Costs))
	return p
}

func among(queue string, all ...admin.QueueGroup) bool {
	return slices.ContainsFunc(all, func(f admin.QueueGroup) bool {
		return slices.ContainsFunc(f.Queues, func(q admin.AffectedQueue) bool { return q.Name == queue })
	})
}

// spared are the queues that go on confirming, by the forecast.
func (p *prediction) spared() []string {
	if p.NoMajority || p.NoService {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.confirming), func(q string) bool { return among(q, p.Stop, p.Delete, p.Refuse) })
}

// serving is a node that takes a client now; nil if none does.
func (c *Cluster) serving() *Node {
	for _, n := range c.Nodes {
		if !n.runs() {
			continue
		}
		if conn, err := n.Dial(); err == nil {
			_ = conn.CloseDeadline(time.Now().Add(time.Second)) // it has served
			return n
		}
	}
	return nil
}

// worse says in what the outcome is worse than the forecast. Nothing else may have happened since.
func (p *prediction) worse() (wrong []string) {
	if p.NoMajority || p.NoService {
		return nil
	}
	n := p.witness.c.serving()
	if n == nil {
		return []string{fmt.Sprintf("no node serves after the %s, whose forecast was %q", p.what, p.Costs)}
	}
	_, queues, err := n.view()
	if err != nil {
		return []string{fmt.Sprintf("%s lists no queues after the %s: %v", n.Name(), p.what, err)}
	}
	spared := p.spared()
	for _, q := range queues {
		if slices.Contains(spared, q.Name) && !confirming(q) {
			wrong = append(wrong, fmt.Sprintf("queue %s is %s (%s) after the %s, whose forecast was %q", q.Name, q.State, q.Confirms, p.what, p.Costs))
		}
	}
	return wrong
}

// denials says where a node reports as well one that it cannot hear. A node that does not answer claims nothing.
func (n *Node) denials(absent []*Node) (wrong []string) {
	if len(absent) == 0 {
		return nil
	}
	cluster, err := answer(n, time.Second, admin.ClusterStatus, admin.None{})
	if err != nil {
		return nil
	}
	diagnosis, err := n.diagnose()
	if err != nil {
		return nil
	}
	for _, member := range cluster.Nodes {
		if !slices.ContainsFunc(absent, func(o *Node) bool { return o.Name() == member.Name }) {
			continue
		}
		if member.Running() {
			wrong = append(wrong, fmt.Sprintf("%s lists %s as %s", n.Name(), member.Name, member.Status))
		}
		if diagnosis.Healthy {
			wrong = append(wrong, fmt.Sprintf("%s finds nothing wrong without %s", n.Name(), member.Name))
		}
	}
	return wrong
}

// reportedHealthy waits until no node finds anything wrong, but for the kinds of findings that are tolerated.
func (c *Cluster) reportedHealthy(tolerated ...string) {
	c.t.Helper()
	c.await(mending, "the healed cluster is reported as healthy", func() error {
		for _, n := range c.Nodes {
			d, err := n.diagnose()
			if err != nil {
				return fmt.Errorf("ask %s: %w", n.Name(), err)
			}
			for _, f := range d.Findings {
				if f.Severity != admin.SeverityNote && !slices.Contains(tolerated, f.Kind) {
					return fmt.Errorf("%s finds %+v", n.Name(), f)
				}
			}
		}
		return nil
	})
}

// weather is what a storm has done so far.
type weather struct {
	changed    time.Time // when the last fault came or was mended, or an operator began to change something
	faults     []struck
	prediction *prediction // for the last fault, if nothing else was in the way of its outcome
}

type struck struct {
	name string
	node *Node
	at   time.Time
}

// settled says whether the cluster has had the time to deal with all that happened, and only ends of nodes are unmended.
func (w *weather) settled() bool {
	return time.Since(w.changed) >= outcomeTime && !slices.ContainsFunc(w.faults, func(f struck) bool { return plans[f.name] == nil })
}

// absent are the nodes that every other must have missed by now. bystanders are those that no fault has touched.
func (w *weather) absent(c *Cluster) (absent, bystanders []*Node) {
	for _, n := range c.Nodes {
		own := slices.DeleteFunc(slices.Clone(w.faults), func(f struck) bool { return f.node != n })
		switch {
		case len(own) == 0:
			bystanders = append(bystanders, n)
		case len(own) == 1 && slices.Contains(visible, own[0].name) && time.Since(own[0].at) >= missed:
			absent = append(absent, n)
		}
	}
	// Faults of the network share paths, and one may undo another.
	if len(w.faults) > 1 {
		absent = slices.DeleteFunc(absent, (*Node).runs)
	}
	return absent, bystanders
}
