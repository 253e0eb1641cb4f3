package catalog

import (
	"errors"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// converter turns JSON definitions into metadata by applying them to a simulated cluster in memory. lost names the definitions that it
// could not apply.
type converter struct {
	trial *state.Trial
	node  declare.Node
	lost  []string
}

// newConverter makes empty metadata with one node and all feature flags.
func newConverter(clusterName string) (*converter, error) {
	c := &converter{trial: state.NewTrial(state.New()), node: declare.Node{Name: "rabbit@backup"}}
	for _, cmd := range []state.Command{
		&state.InitCluster{ID: "backup", Name: clusterName, Features: state.SupportedFeatures(), Default: &state.InitialData{None: true}},
		&state.NodeUp{Node: c.node.Name, Incarnation: 1, Versions: state.Versions{Features: state.SupportedFeatures()}},
	} {
		if _, err := c.trial.Do(cmd); err != nil {
			return nil, fmt.Errorf("convert the definitions: %w", err)
		}
	}
	return c, nil
}

// DeclaredQueues returns the queues of a catalog under their policies, as a single node would have them.
func DeclaredQueues(objects []Object) ([]*state.Queue, error) {
	s, err := metadataOf(objects)
	if err != nil {
		return nil, err
	}
	return s.Queues(), nil
}

// metadataOf returns the metadata of a single node into which the objects were restored.
func metadataOf(objects []Object) (*state.State, error) {
	c, err := newConverter("backup")
	if err != nil {
		return nil, err
	}
	empty := c.trial.State()
	checked := check.Restore(AsRestorables(objects), empty.Image(), state.Quotas{Vhosts: state.NoQuota}, check.Options{Node: c.node})
	return afterImport(empty, checked.Commands)
}

// afterImport returns the metadata after an import of the commands. Unlike a state.Trial, it applies the policies to the queues.
func afterImport(before *state.State, commands []state.Command) (*state.State, error) {
	all, err := state.NewImport(commands)
	if err != nil {
		return nil, err
	}
	return state.Try(before, func() error { return nil }, all)
}

// FromDefinitions makes a catalog from the JSON definitions of an old backup that has no catalog. lost names the definitions that cannot be
// read. clusterName is the name that shovels and links use in the names of their queues at other brokers.
func FromDefinitions(all []admin.Definition, clusterName string) (objects []Object, lost []string, _ error) {
	c, err := newConverter(clusterName)
	if err != nil {
		return nil, nil, err
	}
	// The definitions are applied in three groups, since each depends on the earlier ones: virtual hosts, users and the like, then
	// exchanges and queues, and then bindings and parameters.
	var first, topology, last []admin.Definition
	for _, d := range all {
		switch d.Section {
		case admin.SectionExchanges, admin.SectionQueues:
			topology = append(topology, d)
		case admin.SectionBindings, admin.SectionParameters: // max-queues is a parameter, and may be below the number of queues
			last = append(last, d)
		default:
			first = append(first, d)
		}
	}
	c.importAll(c.withoutAmbiguousRights(first))
	for _, d := range topology {
		if err := c.declare(d); err != nil {
			c.lost = append(c.lost, fmt.Sprintf("an entry of %q cannot be read: %v", d.Section, err))
		}
	}
	c.importAll(last)
	objects, err = (&exporter{s: c.trial.State(), fromJSON: true}).all()
	return objects, c.lost, err
}

// importAll applies definitions as an import would, and notes in lost what is refused.
func (c *converter) importAll(all []admin.Definition) {
	r := check.File(all, c.trial.State(), check.Options{
		Node: c.node, SkipRefused: true,
		Hash: func(string) ([]byte, error) { return nil, errors.New("a backup has no password in clear text") },
	})
	for _, line := range r.Report.Lines {
		if line.Outcome == admin.ImportRefused {
			c.lost = append(c.lost, fmt.Sprintf("%s cannot be read: %s", line.Subject, line.Reason))
		}
		if line.Reason == check.LoopReason {
			c.lost = append(c.lost, fmt.Sprintf("%s is left out: %s; %s", line.Subject, line.Reason, line.Remedy))
		}
	}
	if err := c.do(r.Commands...); err != nil {
		c.lost = append(c.lost, err.Error())
	}
}

func (c *converter) do(cmds ...state.Command) error {
	for _, cmd := range cmds {
		if _, err := c.trial.Do(cmd); err != nil {
			return err
		}
	}
	return nil
}

// declare creates an exchange or a queue exactly as it is defined. An import would give a queue the default type, and leave out the objects
// that federation links have declared.
func (c *converter) declare(d admin.Definition) error {
	if d.Section == admin.SectionExchanges {
		x, err := check.ReadExchange(d)
		if err != nil {
			return err
		}
		return c.declareExchange(x)
	}
	q, err := check.ReadQueue(d)
	if err != nil {
		return err
	}
	declaration := door.QueueDeclare{Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: field.TableOf(q.Arguments)}
	named := slices.ContainsFunc(q.Arguments, func(a info.Argument) bool { return a.Name == state.ArgQueueType })
	if t, _ := state.ParseQueueType(q.Type); t != state.Classic && !named {
		declaration = declare.WithType(declaration, t)
	}
	cmd, err := declare.Queue(q.VHost, declaration, state.Owner{}, c.node, 0) // no owning connection, and 0 as the random seed
	if err != nil {
		return err
	}
	return c.do(cmd)
}

// declareExchange adds an exchange, with the queue that holds its messages if its type has one.
func (c *converter) declareExchange(x info.Exchange) error {
	cmd, err := declare.Exchange(x.VHost, door.ExchangeDeclare{
		Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: field.TableOf(x.Arguments),
	}, false) // false: the exchange does not exist yet
	if err != nil {
		return err
	}
	if state.OwnQueue(x.Name, x.Type) == "" {
		return c.do(cmd)
	}
	own, err := declare.HoldingQueue(cmd, c.node, 0)
	if err != nil {
		return err
	}
	return c.do(cmd, own)
}
