package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/mirror/snapshot"
)

const (
	// reachTimeout is how long a site has to answer. It covers an election.
	reachTimeout = 8 * time.Second
	// headStart is how long only the node that the operator has named is tried, before the others are tried too.
	headStart = time.Second
	// redialSiteAfter is how long an unreachable node of a site is not dialled again. It is long, so that nodes behind a firewall do not
	// delay many rounds.
	redialSiteAfter = 10 * time.Minute
)

// ErrOtherCluster means that an address leads to another cluster than the one that is expected.
var ErrOtherCluster = errors.New("another cluster answers at that address")

// Site is a long-lived connection from a standby to a cluster. Unless a method says otherwise, only one goroutine may call it.
type Site struct {
	cluster *cluster
	cache   admin.CondensedCache
	session uint64 // the backup session that Reread uses
	// lastCut is the moment of the last round, if that was complete.
	lastCut time.Time
}

// ConnectSite connects to the cluster with this ID, or to any cluster if id is empty. If the node that the operator has named does not answer, it
// tries the nodes in others, which maps names to addresses. If all fail, it returns the named node's error.
func ConnectSite(ctx context.Context, dial Dial, id string, others map[string]string) (*Site, error) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	waiting, ready := context.WithTimeout(ctx, headStart)
	defer ready()
	s := &Site{session: rand.Uint64()}
	var first sync.Once
	try := func(node, address string) error {
		c, err := connect(ctx, func(ctx context.Context, _, _ string) (Connection, error) {
			return s.condensingDial(dial)(ctx, node, address)
		})
		if err != nil {
			return err
		}
		if id != "" && c.info.ID != id {
			c.close()
			return fmt.Errorf("%w: %s has the cluster ID %s, not %s", ErrOtherCluster, c.info.Node, c.info.ID, id)
		}
		first.Do(func() { s.cluster = c })
		if s.cluster != c {
			c.close()
		}
		cancel()
		return nil
	}
	var trying sync.WaitGroup
	for node, address := range others {
		trying.Go(func() {
			<-waiting.Done()
			if ctx.Err() == nil {
				_ = try(node, address)
			}
		})
	}
	err := try("", "") // the node that the operator has named
	ready()
	trying.Wait()
	if s.cluster == nil {
		return nil, err
	}
	s.cluster.dial, s.cluster.distant = s.condensingDial(dial), true // distant: polled over a long-distance connection
	return s, nil
}

// condensingDial wraps a Dial so that long lists cross the network only as their differences from earlier answers.
func (s *Site) condensingDial(dial Dial) Dial {
	return func(ctx context.Context, node, address string) (Connection, error) {
		conn, err := dial(ctx, node, address)
		return condensing{conn, &s.cache}, err
	}
}

// condensing is a connection whose calls go through an admin.CondensedCache where the request allows it.
type condensing struct {
	Connection
	cache *admin.CondensedCache
}

// Call implements admin.Node.
func (c condensing) Call(ctx context.Context, request string, args any, row func(any) error) error {
	if ok, _ := admin.IsCondensable(request); !ok {
		return c.Connection.Call(ctx, request, args, row)
	}
	// The cache compares an answer with the last one of the same topic. A batch's first queue serves as the topic of that batch.
	var topic string
	switch r := args.(type) {
	case snapshot.SurveyRequest:
		topic = fmt.Sprint(r.Targets[0].Queue)
	case snapshot.MarkRequest:
		topic = fmt.Sprint(r.Targets[0].Queue)
	}
	return c.cache.Call(ctx, c.Connection, topic, request, args, row)
}

// Close ends the connections.
func (s *Site) Close() { s.cluster.close() }

// Info describes the cluster as it was at the last Refresh or Round.
func (s *Site) Info() admin.BackupClusterInfo { return s.cluster.info }

// Ask runs a short request that every node can answer, until one does. It may be run more than once.
func (s *Site) Ask(ctx context.Context, r func(context.Context, admin.Node) error) error {
	return wrapUnanswered(repeat(ctx, func() error { return s.cluster.withAnyNode(ctx, callTimeout, r) }))
}

// IsResponsive reports whether the cluster has a majority that answers in time through any node. It may be called while another request waits.
func (s *Site) IsResponsive(ctx context.Context, within time.Duration) bool {
	for range s.cluster.info.Addresses { // after each failure, the next node is tried
		attempt, cancel := context.WithTimeout(ctx, within)
		err := s.cluster.withAnyNode(attempt, within, func(ctx context.Context, n admin.Node) error {
			_, err := admin.BackupCluster.Ask(ctx, n, admin.None{})
			return err
		})
		cancel()
		if err == nil {
			return true
		}
	}
	return false
}

// Refresh brings Info up to date.
func (s *Site) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout+reachTimeout) // enough for one silent node and an election
	defer cancel()
	var now admin.BackupClusterInfo
	err := s.Ask(ctx, func(ctx context.Context, n admin.Node) (err error) {
		now, err = admin.BackupCluster.Ask(ctx, n, admin.None{})
		return err
	})
	if err == nil {
		now.Node = s.cluster.info.Node
		s.cluster.info, s.cluster.describedAt = now, time.Now()
	}
	return err
}

// Objects are the cluster's definitions.
func (s *Site) Objects(ctx context.Context) ([]catalog.Object, error) {
	return exportCatalog(ctx, s.cluster)
}

// Reread implements RestoreOptions.Reread: it reads a block's messages from the queue's master again. The cluster must have
// served nobody since the cut. It returns nil if the queue no longer has all of them. It may be called from any goroutine.
func (s *Site) Reread(ctx context.Context, of *archive.Queue, b archive.Block) (data []byte, _ error) {
	all, err := s.cluster.queues(ctx)
	i := slices.IndexFunc(all, func(q admin.BackupQueue) bool { return q.ID == of.ID })
	if err != nil || i < 0 {
		return nil, err
	}
	if all[i].Down {
		return nil, errDown
	}
	c, q := &backupJob{cluster: s.cluster, session: s.session}, &source{BackupQueue: all[i], reader: all[i].Master}
	for left := b.Positions; len(left) > 0; {
		block, err := c.read(ctx, q, left)
		if err = cmp.Or(err, q.fault); err != nil {
			return nil, err
		}
		rest := left.Without(snapshot.Between(0, block.Next))
		// the messages have expired, or a failover has lost them
		if block.Epoch != b.Epoch || !slices.Equal(block.Positions, left.Without(rest)) {
			return nil, nil
		}
		data, left = append(data, block.Data...), rest
	}
	return data, nil
}

// Dial is a Dial function that connects only to nodes of this cluster.
func (s *Site) Dial(ctx context.Context, node, _ string) (conn Connection, err error) {
	if node != "" {
		return s.cluster.dialMember(ctx, node)
	}
	conn, err = s.cluster.dialMember(ctx, s.cluster.info.Node)
	for other := range s.cluster.info.Addresses {
		if err != nil {
			conn, err = s.cluster.dialMember(ctx, other)
		}
	}
	return conn, wrapUnanswered(err)
}
