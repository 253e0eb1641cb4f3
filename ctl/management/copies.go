package management

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"warren/ctl/admin"
)

// This file serves GET /api/copies and GET /api/synchronisations, which show where the copies of queues are, and which queues the loss of a
// node would harm. A mirror is synchronised if it has all the messages of its master.

// queueCopiesRow is one row of GET /api/copies: a queue, and the state of its copy on each node.
type queueCopiesRow struct {
	VHost    string           `json:"vhost"`
	Name     string           `json:"name"`
	Messages *uint64          `json:"messages"` // null while the master does not answer
	Policy   *string          `json:"policy"`
	State    string           `json:"state"` // running, down, unknown
	Mirrored bool             `json:"mirrored"`
	Wanted   int              `json:"copies_wanted"` // copies that its policy asks for, including the master
	Risk     int              `json:"risk"`
	Copies   map[string]place `json:"copies"`
}

// place describes one copy of a queue. State is up, away (its node is down) or joining.
type place struct {
	Role         string `json:"role"` // master, mirror
	Synchronised bool   `json:"synchronised"`
	State        string `json:"state"`
}

// Values of queueCopiesRow.Risk, from safest to most endangered.
const (
	riskNone      = iota // two synchronised mirrors or more
	riskOneSpare         // one synchronised mirror
	riskOneMember        // the loss of one node stops the queue or costs messages
)

// describeCopies builds a queue's row. Each synchronised mirror lowers its risk by one level.
func describeCopies(q admin.QueueCopies) queueCopiesRow {
	out := queueCopiesRow{
		VHost: q.VHost, Name: q.Name, Policy: orNull(q.Policy), State: q.Status, Mirrored: q.Mirrored, Wanted: q.Wanted, Copies: map[string]place{},
		Risk: riskOneMember,
	}
	for _, c := range q.Copies {
		p := place{Role: "mirror", Synchronised: c.Synchronised, State: c.State}
		if c.Node == q.Master {
			p.Role = "master"
		} else if c.Synchronised {
			out.Risk--
		}
		out.Copies[c.Node] = p
	}
	out.Risk = max(out.Risk, riskNone)
	return out
}

// nodeCopyCounts counts a node's copies of the listed queues. Critical counts its masters of mirrored queues that have no synchronised
// mirror.
type nodeCopyCounts struct {
	Name     string `json:"name"`
	Running  bool   `json:"running"`
	Status   string `json:"status"` // running, draining, stopped, down
	Zone     string `json:"zone,omitempty"`
	Masters  int    `json:"masters"`
	Copies   int    `json:"copies"`
	Critical int    `json:"critical"`
}

// copiesTable is the result of GET /api/copies, which covers all queues except exclusive ones. It is always paginated, and by default lists the
// queues most at risk first.
type copiesTable struct {
	nodes []nodeCopyCounts
	list  list[queueCopiesRow]
}

type copiesTablePage struct {
	Nodes []nodeCopyCounts `json:"nodes"`
	page
}

// answer implements queryShaped.
func (g copiesTable) answer(ctx context.Context, q url.Values) (any, error) {
	q.Del("columns")
	if q.Get("page") == "" {
		q.Set("page", "1")
	}
	switch q.Get("sort") {
	case "", "risk":
		q.Del("sort")
		slices.SortStableFunc(g.list.all, func(a, b queueCopiesRow) int {
			return cmp.Or(compareFlags(a.State == "down", b.State == "down"), b.Risk-a.Risk, compareFlags(a.Mirrored, b.Mirrored))
		})
	case "name":
		q.Del("sort")
	case "messages": // the list sorts in ascending order, so the flag is inverted
		reverse, err := queryFlag(q, "sort_reverse")
		if err != nil {
			return nil, err
		}
		q.Set("sort_reverse", map[bool]string{true: "false", false: "true"}[reverse]) // the longest first
	default:
		return nil, badRequest("sort must be risk, name or messages, not %q", q.Get("sort"))
	}
	rows, err := g.list.answer(ctx, q)
	if err != nil {
		return nil, err
	}
	return copiesTablePage{g.nodes, rows.(page)}, nil
}

// compareFlags orders true before false.
func compareFlags(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// listCopies handles GET /api/copies. It builds a row for each visible queue, and counts the copies on each node.
func (r *request) listCopies() (any, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	g := copiesTable{list: list[queueCopiesRow]{
		name: func(q *queueCopiesRow) string { return q.Name }, complete: r.countMessages,
		known: []string{"vhost", "name", "policy", "state", "mirrored", "copies_wanted", "risk", "copies"},
	}}
	at := map[string]int{}
	for i, n := range cluster.Nodes {
		at[n.Name] = i
		g.nodes = append(g.nodes, nodeCopyCounts{Name: n.Name, Running: n.Running(), Status: n.Status, Zone: n.Zone})
	}
	for _, vhost := range r.vhosts() {
		err := admin.ListCopies.Each(r.Context(), r.node(), admin.ObjectName{VHost: vhost}, func(q admin.QueueCopies) error {
			if q.Exclusive {
				return nil
			}
			row := describeCopies(q)
			g.list.all = append(g.list.all, row)
			for name, p := range row.Copies {
				i, known := at[name]
				if !known {
					continue
				}
				n := &g.nodes[i]
				n.Copies++
				if p.Role == "master" {
					n.Masters++
					if q.Status == "running" && q.Wanted > 1 && row.Risk == riskOneMember {
						n.Critical++
					}
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return g, nil
}

// countMessages fills in the lengths of queues.
func (r *request) countMessages(all []queueCopiesRow) error {
	queues := make([]*queue, len(all))
	for i, q := range all {
		queues[i] = &queue{}
		queues[i].VHost, queues[i].Name = q.VHost, q.Name
	}
	err := r.fillQueueFigures(queues)
	for i := range all {
		if queues[i].Known {
			all[i].Messages = &queues[i].Total
		}
	}
	return err
}

// synchronisation is one row of GET /api/synchronisations: a queue with mirrors that are not synchronised. WaitsFor says what must happen
// before the copying begins or continues, and is empty if nothing holds it back.
type synchronisation struct {
	VHost         string   `json:"vhost"`
	Queue         string   `json:"queue"`
	Node          string   `json:"node"`
	Mirrors       []string `json:"mirrors"`
	Running       bool     `json:"running"`
	Messages      uint64   `json:"messages"` // messages copied so far
	MessagesToGo  uint64   `json:"messages_to_go"`
	Bytes         uint64   `json:"bytes"`
	BytesToGo     uint64   `json:"bytes_to_go"`
	Rate          float64  `json:"rate"`          // messages per second
	SecondsToGo   *float64 `json:"seconds_to_go"` // nil without a rate
	WaitsFor      string   `json:"waits_for"`
	QueueMessages uint64   `json:"queue_messages"` // length of the queue
}

func describeSynchronisation(s admin.Synchronisation) synchronisation {
	q := s.Queue
	out := synchronisation{
		VHost: q.VHost, Queue: q.Name, Node: q.Node, Mirrors: s.Mirrors, Running: q.Syncing, Messages: q.SyncMessages, MessagesToGo: q.SyncToGo,
		Bytes: q.SyncBytes, BytesToGo: q.SyncBytesToGo, Rate: q.SyncRate, QueueMessages: q.Messages,
	}
	if q.SyncRate > 0 {
		out.SecondsToGo = &q.SyncTimeToGo
	}
	switch {
	case q.Syncing || q.SyncWaitsFor != "":
		out.WaitsFor = q.SyncWaitsFor
	case !q.Known:
		out.WaitsFor = "an answer of " + q.Node
	case s.Manual:
		out.WaitsFor = "an operator, or until the messages that the mirrors lack are consumed: ha-sync-mode is manual"
	default:
		out.WaitsFor = "its turn"
	}
	return out
}

func (r *request) listSynchronisations() (any, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	all := []synchronisation{}
	err := allowPartial(admin.ListSynchronisations.Each(r.Context(), r.node(), admin.None{}, func(s admin.Synchronisation) error {
		if r.canSeeVHost(s.Queue.VHost) {
			all = append(all, describeSynchronisation(s))
		}
		return nil
	}))
	slices.SortFunc(all, func(a, b synchronisation) int {
		return cmp.Or(compareFlags(a.Running, b.Running), cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Queue, b.Queue))
	})
	return list[synchronisation]{all: all, name: func(s *synchronisation) string { return s.Queue }}, err
}
