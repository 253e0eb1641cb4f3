package state

import "fmt"

// NoQuota is a quota that allows any number.
const NoQuota = -1

// Quotas are a node's configured limits on the number of objects in the cluster. They are no part of the state: the node that proposes a
// command checks them.
type Quotas struct {
	Vhosts int
	// Parameters holds the limit for each component of runtime parameters. A missing component has no limit.
	Parameters map[string]int
}

// AppliesTo reports whether a command may create an object whose number is limited.
func (q Quotas) AppliesTo(cmd Command) bool {
	switch cmd.(type) {
	case *AddVhost, *PutVhost:
		return q.Vhosts != NoQuota
	case *SetParameter:
		return len(q.Parameters) > 0
	case *Import:
		return q.Vhosts != NoQuota || len(q.Parameters) > 0
	}
	return false
}

// Check returns the refusal of a command that would create an object beyond a quota, or nil.
func (q Quotas) Check(s *State, cmd Command) *Error {
	all := []Command{cmd}
	if c, ok := cmd.(*Import); ok {
		all, _ = c.decode() // Apply deals with an import that cannot be decoded
	}
	created := map[string]map[string]bool{} // the keys of new objects, by the setting that limits them
	for _, one := range all {
		n, ok := q.newObject(s, one)
		if !ok || n.limit == NoQuota {
			continue
		}
		if created[n.setting] == nil {
			created[n.setting] = map[string]bool{}
		}
		created[n.setting][key(n.vhost, n.name)] = true
		if n.existing+len(created[n.setting]) > n.limit {
			return &Error{Code: CodeInvalid, Kind: n.kind, Vhost: n.vhost, Name: n.name,
				Detail: fmt.Sprintf("cannot create it: %s (%d) is reached; %s sets it", n.what, n.limit, n.setting)}
		}
	}
	return nil
}

// countedObject is an object that a command creates, with its quota.
type countedObject struct {
	kind            Kind
	vhost, name     string
	existing, limit int
	what, setting   string
}

// newObject returns the object that a command would create, with its quota and the number of such objects. isNew is false if the object exists, or
// the command creates nothing that is counted.
func (q Quotas) newObject(s *State, cmd Command) (n countedObject, isNew bool) {
	var exists bool
	switch c := cmd.(type) {
	case *AddVhost:
		return q.newObject(s, &PutVhost{Name: c.Name})
	case *PutVhost:
		_, exists = s.Vhost(c.Name)
		n = countedObject{KindVhost, "", c.Name, s.vhosts.size, q.Vhosts, "vhost limit", "vhost_max"}
	case *SetParameter:
		limit, limited := q.Parameters[c.Component]
		_, exists = s.Parameter(c.Vhost, c.Component, c.Name)
		if !limited {
			return n, false
		}
		n = countedObject{KindParameter, c.Vhost, c.Name, 0, limit, "the limit of its component", "runtime_parameters.limits." + c.Component}
		for _, p := range tableAll(&s.parameters) {
			if p.Component == c.Component {
				n.existing++
			}
		}
	default:
		return n, false
	}
	return n, !exists
}
