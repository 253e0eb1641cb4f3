package state

import "fmt"

// This file applies the commands for a new cluster, and for virtual hosts, users, permissions, exchanges and bindings; command.go describes
// each. index is the command's index in the Raft log. largeGet, largePut and largeDel access the state's ordered maps.

// initCluster gives a new cluster its ID, name and feature flags, and creates its first virtual host and user unless the command asks for
// none.
func (s *State) initCluster(index uint64, c *InitCluster) Result {
	if s.clusterID != "" {
		return refused(CodeExists, "cluster", "", s.clusterName)
	}
	s.clusterID, s.clusterName = c.ID, c.Name
	s.addFeatures(c.Features)
	d := c.Default
	if d == nil {
		d = &InitialData{Vhost: "/", Tags: []string{"administrator"}, Permission: Permission{Configure: ".*", Write: ".*", Read: ".*"}}
	}
	if d.None {
		return Result{Created: true}
	}
	s.putVhost(index, &PutVhost{Name: d.Vhost, Description: "Default virtual host"})
	largePut(&s.users, c.User, &User{Name: c.User, PasswordHash: c.PasswordHash, Tags: d.Tags})
	p := d.Permission
	p.User, p.Vhost = c.User, d.Vhost
	largePut(&s.permissions, key(p.Vhost, p.User), &p)
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{Created: true}
}

// createVhost adds a virtual host with its predeclared exchanges.
func (s *State) createVhost(index uint64, name string) {
	s.storeNewVhost(&Vhost{Name: name, PolicyVersion: index, ObjectVersion: index})
	s.changes = append(s.changes, Change{Kind: VhostCreated, Vhost: name})
	for _, x := range []struct{ name, kind string }{{"", "direct"}, {"amq.direct", "direct"}, {"amq.fanout", "fanout"},
		{"amq.headers", "headers"}, {"amq.match", "headers"}, {"amq.topic", "topic"}} {
		s.putExchange(&Exchange{Vhost: name, Name: x.name, Type: x.kind, Durable: true}, ExchangeCreated)
	}
	s.addTraceExchange(name)
}

func (s *State) addVhost(index uint64, c *AddVhost) Result {
	if _, ok := largeGet(&s.vhosts, c.Name); ok {
		return refused(CodeExists, KindVhost, "", c.Name)
	}
	s.createVhost(index, c.Name)
	return Result{Created: true}
}

// deleteVhost deletes a virtual host with all that is in it, unless it or one of its queues is protected.
func (s *State) deleteVhost(index uint64, c *DeleteVhost) Result {
	v, ok := largeGet(&s.vhosts, c.Name)
	if !ok {
		return refused(CodeNotFound, KindVhost, "", c.Name)
	}
	if err := s.protectedVhostRefusal(v); err != nil {
		return Result{Err: err}
	}
	// Keep asks for a tombstone, the record from which an operator can undelete the virtual host. Permanent overrides Keep, and also makes
	// nodes that are away delete their copies of the queues when they return, instead of quarantining them.
	var tombstone *Tombstone
	if c.Keep != nil && !c.Permanent && s.keepsDeleted() {
		tombstone = s.keepVhost(index, v, c)
	}
	for _, t := range s.tombstonesIn(c.Name) { // those of queues deleted earlier; keepVhost has taken them over if it ran
		s.endTombstone(t, c.Permanent)
	}
	queues := s.VhostQueues(c.Name)
	for _, q := range queues {
		// A holding queue would get a tombstone of its own if it went with its auto-delete exchange.
		if _, holds := q.HoldingExchange(); holds && s.keepsAutomaticDeletions() {
			s.dropQueue(q)
		}
	}
	for _, q := range queues {
		if c.Permanent {
			s.noteDestroyed(q)
		}
		s.dropQueue(q)
	}
	for _, x := range s.Exchanges(c.Name) {
		if now, ok := largeGet(&s.exchanges, key(x.Vhost, x.Name)); ok { // it may already have been auto-deleted
			s.dropExchange(now)
		}
	}
	for _, operator := range []bool{false, true} {
		for _, p := range s.Policies(c.Name, operator) {
			tableDel(s.policyTable(operator), key(p.Vhost, p.Name))
		}
	}
	for _, p := range s.Permissions(c.Name) {
		largeDel(&s.permissions, key(p.Vhost, p.User))
	}
	s.forgetVhost(c.Name)
	largeDel(&s.vhosts, c.Name)
	largeDel(&s.ruleCaches, c.Name)
	s.changes = append(s.changes, Change{Kind: VhostDeleted, Vhost: c.Name, Tombstone: tombstone})
	return Result{}
}

func (s *State) putUser(c *PutUser) Result {
	if _, ok := largeGet(&s.users, c.User.Name); ok && c.Create {
		return refused(CodeExists, KindUser, "", c.User.Name)
	}
	u := c.User
	largePut(&s.users, u.Name, &u)
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{Created: c.Create}
}

func (s *State) deleteUser(c *DeleteUser) Result {
	if _, ok := largeGet(&s.users, c.Name); !ok {
		return refused(CodeNotFound, KindUser, "", c.Name)
	}
	largeDel(&s.users, c.Name)
	s.forgetUser(c.Name)
	s.dropUserFromTombstones(c.Name)
	for _, p := range largeAll(&s.permissions) {
		if p.User == c.Name {
			largeDel(&s.permissions, key(p.Vhost, p.User))
		}
	}
	s.changes = append(s.changes, Change{Kind: UsersChanged, User: c.Name})
	return Result{}
}

func (s *State) setPermission(c *SetPermission) Result {
	p := c.Permission
	if _, ok := largeGet(&s.vhosts, p.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", p.Vhost)
	}
	if _, ok := largeGet(&s.users, p.User); !ok {
		return refused(CodeNotFound, KindUser, "", p.User)
	}
	largePut(&s.permissions, key(p.Vhost, p.User), &p)
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{}
}

func (s *State) clearPermission(c *ClearPermission) Result {
	if _, ok := largeGet(&s.vhosts, c.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	if _, ok := largeGet(&s.users, c.User); !ok {
		return refused(CodeNotFound, KindUser, "", c.User)
	}
	largeDel(&s.permissions, key(c.Vhost, c.User))
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{}
}

// declareExchange creates an exchange, or compares the declaration with the existing one. It is refused as stale if the policies have
// changed since the leader matched the name against them.
func (s *State) declareExchange(index uint64, c *DeclareExchange) Result {
	v, ok := largeGet(&s.vhosts, c.Vhost)
	if !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	if x, ok := s.Exchange(c.Vhost, c.Name); ok {
		return redeclareExchange(x, c)
	}
	if v.PolicyVersion != c.PolicyVersion {
		return staleError(KindExchange, c.Vhost, c.Name, "policies are at %d, not %d", v.PolicyVersion, c.PolicyVersion)
	}
	effective, ok := s.effective(c.Vhost, c.Match)
	if !ok {
		return staleError(KindExchange, c.Vhost, c.Name, "its policies do not exist")
	}
	x := &Exchange{Vhost: c.Vhost, Name: c.Name, Type: c.Type, Durable: c.Durable, AutoDelete: c.AutoDelete, Internal: c.Internal,
		Arguments: c.Arguments, EquivalenceArgs: c.EquivalenceArgs, Effective: effective}
	x.setMatch(c.Match)
	s.objectCreated(index, v)
	s.putExchange(x, ExchangeCreated)
	return Result{Created: true}
}

// redeclareExchange answers the declaration of an exchange that exists: with success if it is the same, or else with the first property that
// differs.
func redeclareExchange(x *Exchange, c *DeclareExchange) Result {
	for _, f := range []struct{ key, have, want string }{{"type", x.Type, c.Type},
		{"durable", fmt.Sprint(x.Durable), fmt.Sprint(c.Durable)}, {"auto_delete", fmt.Sprint(x.AutoDelete), fmt.Sprint(c.AutoDelete)},
		{"internal", fmt.Sprint(x.Internal), fmt.Sprint(c.Internal)}} {
		if f.have != f.want {
			return inequivalent(KindExchange, c.Vhost, c.Name, f.key, "'"+f.have+"'", "'"+f.want+"'")
		}
	}
	r, _ := compareArguments(KindExchange, c.Vhost, c.Name, x.EquivalenceArgs, c.EquivalenceArgs)
	return r
}

func (s *State) deleteExchange(index uint64, c *DeleteExchange) Result {
	if _, ok := largeGet(&s.vhosts, c.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	x, ok := s.Exchange(c.Vhost, c.Name)
	if !ok {
		return refused(CodeNotFound, KindExchange, c.Vhost, c.Name)
	}
	if c.IfUnused && len(s.BindingsFrom(c.Vhost, c.Name)) > 0 {
		return refused(CodeInUse, KindExchange, c.Vhost, c.Name)
	}
	if err := s.protectedExchangeRefusal(x); err != nil {
		return Result{Err: err}
	}
	s.dropOwnQueue(index, x, c.Keep)
	s.dropExchange(x)
	return Result{}
}

// checkBindable returns a refusal and false unless both ends of a binding exist, and owner may use the destination. owner is the client
// connection that asks. It is zero for a binding that comes from elsewhere, such as an import or an undeletion, and may then bind any
// exclusive queue.
func (s *State) checkBindable(b Binding, owner Owner) (Result, bool) {
	if _, ok := largeGet(&s.vhosts, b.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", b.Vhost), false
	}
	if _, ok := s.Exchange(b.Vhost, b.Source); !ok {
		return refused(CodeNotFound, KindExchange, b.Vhost, b.Source), false
	}
	if b.Kind == KindExchange {
		if _, ok := s.Exchange(b.Vhost, b.Destination); !ok {
			return refused(CodeNotFound, KindExchange, b.Vhost, b.Destination), false
		}
		return Result{}, true
	}
	q, ok := s.Queue(b.Vhost, b.Destination)
	if b.Kind != KindQueue || !ok {
		return refused(CodeNotFound, KindQueue, b.Vhost, b.Destination), false
	}
	if q.Exclusive && owner != (Owner{}) && q.Owner != owner {
		return refused(CodeLocked, KindQueue, b.Vhost, b.Destination), false
	}
	return Result{}, true
}

func (s *State) bind(c *Bind) Result {
	if r, ok := s.checkBindable(c.Binding, c.Owner); !ok {
		return r
	}
	if _, ok := largeGet(&s.bindings, bindingKey(&c.Binding)); ok {
		return Result{}
	}
	b := c.Binding
	s.putBinding(&b)
	return Result{Created: true}
}

// unbind removes a binding. A binding that does not exist is no error, even if it names another connection's exclusive queue. A missing queue or
// exchange is refused.
func (s *State) unbind(c *Unbind) Result {
	if q, ok := s.Queue(c.Binding.Vhost, c.Binding.Destination); ok && c.Binding.Kind == KindQueue && q.Exclusive {
		if _, ok := largeGet(&s.bindings, bindingKey(&c.Binding)); !ok {
			return Result{}
		}
	}
	if r, ok := s.checkBindable(c.Binding, c.Owner); !ok {
		return r
	}
	if b, ok := largeGet(&s.bindings, bindingKey(&c.Binding)); ok {
		if c.Foreign { // if this is an MQTT subscription, its client did not ask for the removal
			s.noteRemovedSubscription(b)
		}
		s.dropBinding(b)
	}
	return Result{}
}
