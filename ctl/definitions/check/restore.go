package check

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/metadata/parameter"
	"warren/metadata/placement"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file checks the objects of a backup for a restore. They were valid in their own cluster, so an object is refused only if this
// cluster cannot hold it.

// Restorable is an object of a backup: its name for operators, and the encoded commands that create it.
type Restorable struct {
	Subject  string
	Commands [][]byte
}

// obstacle is an error that refuses an object, with advice for the operator (cure).
type obstacle struct{ reason, cure string }

func (o *obstacle) Error() string { return o.reason }

// Restore checks objects against the metadata. The result has the commands of those that are not refused.
func Restore(objects []Restorable, now *state.Image, quotas state.Quotas, o Options) Result {
	c := &checker{o: o, trial: state.NewTrial(now.State()), leftOut: map[object]int{}}
	c.s = c.trial.State()
	for _, one := range objects {
		before := len(c.out.Commands)
		if err := c.restore(one, quotas); err != nil {
			c.out.Commands = c.out.Commands[:before]
			c.out.Report.Refused++
			c.out.Refused = append(c.out.Refused, one.Subject)
			reason, cure := explainRestore(err)
			c.note(admin.ImportRefused, one.Subject, reason, cure)
			continue
		}
		c.out.Report.Created++
	}
	c.finishReport()
	return c.out
}

// restore tries the commands of one object on the copy of the metadata, and adds them to the result. An error refuses the object.
func (c *checker) restore(one Restorable, quotas state.Quotas) error {
	for _, data := range one.Commands {
		cmd, _, _, err := state.Decode(data)
		if err != nil || !restorable(cmd) {
			return &obstacle{"this version cannot read it", "upgrade the cluster to the version that made the backup"}
		}
		if err := c.adaptToCluster(one.Subject, cmd); err != nil {
			return err
		}
		if refused := quotas.Check(c.s, cmd); refused != nil {
			return &obstacle{refused.Detail, "raise it in the configuration"}
		}
		if c.o.Memory > 0 && c.memory+c.memoryOf(cmd) > c.o.Memory {
			return &obstacle{
				fmt.Sprintf("the new queues and vhosts need more than %d MiB of memory on each node", c.o.Memory>>20),
				"give the nodes more memory, or raise vm_memory_high_watermark",
			}
		}
		_, err = c.trial.Do(cmd)
		switch {
		case errors.Is(err, state.ErrQueueDown): // an earlier attempt has declared the queue
		case err != nil:
			return err
		default:
			c.memory += c.memoryOf(cmd)
			c.out.Commands = append(c.out.Commands, cmd)
		}
	}
	return nil
}

// restorable reports whether a backup may contain the command. None of the permitted commands removes anything or concerns nodes.
func restorable(cmd state.Command) bool {
	switch cmd.(type) {
	case *state.PutUser, *state.SetUserLimits, *state.PutVhost, *state.SetVhostLimits, *state.SetPermission,
		*state.SetTopicPermission, *state.SetGlobalParameter, *state.SetParameter, *state.SetPolicy, *state.DeclareExchange,
		*state.DeclareQueue, *state.Bind, *state.ReplayHistory, *state.Protect, *state.PauseQueue, *state.SetTracing:
		return true
	}
	return false
}

// adaptToCluster adapts a backup's command to this cluster, such as the nodes of a policy or a queue, and refuses a command that cannot work here.
func (c *checker) adaptToCluster(subject string, cmd state.Command) error {
	switch cmd := cmd.(type) {
	case *state.SetPolicy:
		c.mapNodes(subject, cmd.Policy.Definition)
	case *state.Bind:
		b := cmd.Binding
		if q, ok := c.s.Queue(b.Vhost, b.Destination); ok && b.Kind == state.KindQueue && q.Exclusive {
			return &obstacle{"an exclusive queue has the name of its destination", "close the connection that owns that queue"}
		}
	case *state.DeclareQueue:
		if _, exists := c.s.Queue(cmd.Vhost, cmd.Name); !exists && c.o.MaxQueues > 0 && c.s.QueueCount() >= c.o.MaxQueues {
			return &obstacle{
				state.QueueLimitError(cmd.Name, c.o.MaxQueues).Error(),
				"raise " + state.ClusterQueueLimit + " in the configuration of all nodes",
			}
		}
		cmd.Node, cmd.Locator = c.o.Node.Name, placement.MinMasters
		if (&state.Queue{EquivalenceArgs: cmd.EquivalenceArgs}).DeclaredType() == state.Quorum && c.o.Node.Types.RefuseQuorum {
			return &obstacle{"quorum queues are switched off", "remove warren.quorum_queues_as_mirrored = false from the configuration"}
		}
	}
	return nil
}

// ShovelSource describes the queue that a shovel reads. name is empty if the parameter is not a shovel from a queue. local is true if the
// source's addresses name the shovel's own cluster.
func ShovelSource(p *state.SetParameter) (vhost, name string, local bool) {
	if p.Component != parameter.ComponentShovel {
		return "", "", false
	}
	s, err := parameter.ParseShovel(p.Value)
	if err != nil || s.Source.Queue == nil || len(s.Source.URIs) == 0 {
		return "", "", false
	}
	local = !slices.ContainsFunc(s.Source.URIs, func(u parameter.URI) bool { return !u.IsLocal })
	return s.Source.URIs[0].ShovelVHost(), *s.Source.Queue, local
}

// mapNodes applies Options.MapNodes to a policy's definition, in place; see checker.nodes.
func (c *checker) mapNodes(subject string, d policy.Definition) {
	keys := map[string]json.RawMessage{}
	for _, e := range d {
		keys[e.Key] = json.RawMessage(e.Value)
	}
	// c.nodes adds any warning to the report's lines, so a longer report means that there is advice to extend.
	noted := len(c.lines)
	mapped := c.nodes(subject, keys)
	if len(c.lines) > noted { // repeating the restore would not change a policy that exists
		c.lines[noted].Remedy += "; once the policy is restored, change it with rabbitmqctl set_policy"
	}
	if !mapped {
		return
	}
	for i := range d {
		d[i].Value = string(keys[d[i].Key])
	}
}

// explainRestore turns an error into a reason and advice for a restore, in which the operator has no file to correct.
func explainRestore(err error) (reason, cure string) {
	var own *obstacle
	var refused *state.Error
	reason, cure = explain(err)
	switch {
	case errors.As(err, &own):
		return own.reason, own.cure
	case errors.As(err, &refused) && (refused.Code == state.CodeLimit || refused.Code == state.CodeNoNode):
		return reason, cure
	case errors.As(err, &refused) && refused.Code == state.CodeNotFound:
		return reason, fmt.Sprintf("restore or create that %s first", refused.Kind)
	}
	return reason, "delete what is in its way"
}

// NoteShortQueues adds a line to a result's report for each policy whose queues have fewer copies than ha-min-in-sync asks for, as after a
// restore into a smaller cluster.
func NoteShortQueues(r *Result, queues []*state.Queue) {
	var order [][2]string
	short := map[[2]string][]*state.Queue{} // by virtual host and policy
	for _, q := range queues {
		if !q.LacksMembers() {
			continue
		}
		key := [2]string{q.Vhost, cmp.Or(q.Policy, q.OperatorPolicy)}
		if short[key] == nil {
			order = append(order, key)
		}
		short[key] = append(short[key], q)
	}
	for _, key := range order[:min(len(order), admin.MaxImportLines)] {
		q := short[key][0]
		subject := fmt.Sprintf("queue %q in vhost %q", q.Name, q.Vhost)
		if others := len(short[key]) - 1; others > 0 {
			subject += fmt.Sprintf(", and %d more of its policy", others)
		}
		r.Report.Lines = append(r.Report.Lines, admin.ImportLine{
			Outcome: admin.ImportChanged, Subject: subject,
			Reason: fmt.Sprintf("it gets its messages, but will refuse publishes: policy %q has ha-min-in-sync %d, and the queue "+
				"has %s here", key[1], q.MinCopies(), pluralise(len(q.Members), "copy", "copies")),
			Remedy: admin.RemedyTooFewCopies,
		})
	}
}
