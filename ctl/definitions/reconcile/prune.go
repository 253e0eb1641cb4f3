package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// This file decides which objects are removed, and keeps the lists of applied objects up to date.

// vhostList is what a plan knows about the lists of one virtual host.
type vhostList struct {
	// own has the parts of the owner's list as the first phase leaves them, and others those of the other owners.
	own, others []part
	// before is the owner's list as it is stored, and foreign the union of the other owners' lists.
	before, foreign hashSet
	// kept are the objects that are listed after the run, and removed those that are listed until the run has removed them.
	kept, removed hashSet
}

// readLists reads the lists of the file's virtual hosts.
func (p *planner) readLists(stored storedLists) {
	for _, vhost := range p.file.vhosts {
		l := &vhostList{kept: hashSet{}, removed: hashSet{}}
		l.own, l.others = stored.parts(vhost, p.owner)
		var ownDamaged, othersDamaged []string
		l.before, ownDamaged = hashesIn(l.own)
		l.foreign, othersDamaged = hashesIn(l.others)
		for _, name := range slices.Concat(ownDamaged, othersDamaged) {
			p.lines = append(p.lines, admin.ImportLine{
				Outcome: admin.ImportRefused, Subject: fmt.Sprintf("vhost '%s'", vhost), Reason: "a list of its applied objects is damaged",
				Remedy: fmt.Sprintf("clear the global parameter '%s'; the objects that only this list has are then never pruned", name),
			})
		}
		p.lists[vhost] = l
	}
}

// obsolete is an object that has left the file, with its record.
type obsolete struct {
	object object
	record any
}

// findObsolete sorts the objects of the file's virtual hosts into the lists, counts those that the file lacks, and returns those that are to
// be pruned, in the order of objectsOf. s is the state after the first phase.
func (p *planner) findObsolete(s *state.State) (all []obsolete) {
	for o, record := range objectsOf(s, p.file.vhosts) {
		if !o.isPrunable() || isExclusive(s, o) {
			continue
		}
		l, hash := p.lists[o.vhost], o.hash()
		switch {
		case p.defined[o]:
			l.kept[hash] = true
		case !l.before[hash] || l.foreign[hash]: // an object that another owner lists is left to that owner for good
			p.Report.Unmanaged++
		case p.options.Prune:
			l.removed[hash] = true
			all = append(all, obsolete{o, record})
		default:
			l.kept[hash] = true
			p.Report.Prunable++
		}
	}
	return all
}

// isExclusive reports whether an object is an exclusive queue or a binding to one. Such an object belongs to a client's connection.
func isExclusive(s *state.State, o object) bool {
	if o.kind == kindBinding {
		o = o.ends()[1]
	}
	q, exists := s.Queue(o.vhost, o.name)
	return o.kind == kindQueue && exists && q.Exclusive
}

// removalOrder lists the kinds of objects in the order of their removal, after the runtime parameters. Shovels go first, since they use
// queues. Queues go before the routes of their dead letters and before their policies. Topic permissions go after the permissions that they
// restrict, because a user without one may use every topic.
var removalOrder = []string{kindQueue, kindBinding, kindExchange, kindPolicy, kindOperatorPolicy, kindLimits, kindPermission, kindTopicPermission}

// planRemovals tries the removal of each obsolete object, and adds its command to the plan. Policies stay in the order of objectsOf, so that
// no queue falls under a policy that is about to go.
func (p *planner) planRemovals(trial *state.Trial, all []obsolete) {
	slices.SortStableFunc(all, func(a, b obsolete) int {
		return cmp.Compare(slices.Index(removalOrder, a.object.kind), slices.Index(removalOrder, b.object.kind))
	})
	going := map[object]bool{}
	for _, one := range all {
		if !going[one.object] {
			p.addChange(one.object, describe(one.object, fieldsOf(one.record), nil))
		}
		going[one.object] = true
	}
	p.refuseLooseBindings(going)
	for _, one := range all {
		// A binding goes with its queue, and so is in the tombstone from which the queue can be undeleted.
		if destination := one.object.ends()[1]; one.object.kind == kindBinding && destination.kind == kindQueue && going[destination] {
			continue
		}
		command := removalOf(one)
		var err error
		if _, isPolicy := command.(*state.ClearPolicy); !isPolicy { // a trial cannot match policies, and nothing prevents their removal
			_, err = trial.Do(command)
		}
		refused, _ := errors.AsType[*state.Error](err)
		switch {
		case err == nil:
			p.addRemoval(command)
		case refused != nil && refused.Code == state.CodeNotFound: // an auto-delete exchange has gone with its last binding
		default:
			p.refuse(refusal(one.object, "it cannot be pruned: "+err.Error(), "keep it in the file, or end its protection"))
		}
	}
}

// addRemoval adds a command to the last step of the third phase, or begins a new step if that step has commands of another type.
func (p *planner) addRemoval(command state.Command) {
	last := len(p.Removals) - 1
	if last >= 0 && reflect.TypeOf(p.Removals[last][0]) == reflect.TypeOf(command) {
		p.Removals[last] = append(p.Removals[last], command)
	} else {
		p.Removals = append(p.Removals, []state.Command{command})
	}
}

// refuseLooseBindings refuses the file's bindings whose queue or exchange is to be pruned.
func (p *planner) refuseLooseBindings(going map[object]bool) {
	for _, e := range p.file.entries {
		for _, end := range e.object.ends() {
			if e.object.kind == kindBinding && going[end] {
				p.refuse(refusal(e.object, fmt.Sprintf("its %s '%s' has left the file, and would be pruned", end.kind, end.name),
					fmt.Sprintf("remove the binding from the file too, or keep the %s", end.kind)))
			}
		}
	}
}

// removalOf returns the command that removes an object for which isPrunable holds.
func removalOf(one obsolete) state.Command {
	switch r := one.record.(type) {
	case *state.Parameter:
		return &state.ClearParameter{Vhost: r.Vhost, Component: r.Component, Name: r.Name}
	case *state.Binding:
		return &state.Unbind{Binding: *r}
	case *state.Queue:
		return &state.DeleteQueue{Vhost: r.Vhost, Name: r.Name, ID: r.ID}
	case *state.Exchange:
		return &state.DeleteExchange{Vhost: r.Vhost, Name: r.Name}
	case *state.Policy:
		return &state.ClearPolicy{Vhost: r.Vhost, Name: r.Name, Operator: one.object.kind == kindOperatorPolicy}
	case *state.Limits:
		return &state.SetVhostLimits{Vhost: r.Owner}
	case *state.Permission:
		return &state.ClearPermission{User: r.User, Vhost: r.Vhost}
	case *state.TopicPermission:
		return &state.ClearTopicPermission{User: r.User, Vhost: r.Vhost, Exchange: r.Exchange}
	}
	panic(fmt.Sprintf("reconcile: %T cannot be pruned", one.record))
}

// planLists adds the commands that write the owner's lists. The first phase writes a list whenever its virtual host changes, even if the
// list does not, because that tells an earlier run which is still at work to stop.
func (p *planner) planLists(index uint64) {
	for _, vhost := range p.file.vhosts {
		l := p.lists[vhost]
		during := maps.Clone(l.kept)
		maps.Copy(during, l.removed)
		if !p.changedVHosts[vhost] && maps.Equal(during, l.before) {
			continue
		}
		var commands []state.Command
		commands, l.own = replaceList(l.own, vhost, p.owner, index, during)
		p.Import = append(p.Import, commands...)
		if len(l.removed) > 0 {
			commands, _ = replaceList(l.own, vhost, p.owner, index, l.kept)
			p.Finish = append(p.Finish, commands...)
		}
	}
}

// ErrOvertaken means that another run has begun in one of the plan's virtual hosts, and that the rest of the plan is out of date.
var ErrOvertaken = errors.New("another run of warren apply has begun in the same virtual host")

// CheckCurrent returns ErrOvertaken if the plan must not go on after its first phase: a later run of the same owner has written the list,
// or another owner has listed an object that the plan removes. s is the present state.
func (p *Plan) CheckCurrent(s *state.State) error {
	stored := listsOf(s)
	for vhost, l := range p.lists {
		own, others := stored.parts(vhost, p.owner)
		if !sameParts(own, l.own) {
			return ErrOvertaken
		}
		if len(l.removed) == 0 || sameParts(others, l.others) {
			continue
		}
		foreign, _ := hashesIn(others)
		for hash := range l.removed {
			if foreign[hash] {
				return ErrOvertaken
			}
		}
	}
	return nil
}
