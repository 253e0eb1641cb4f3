package state

import (
	"cmp"
	"slices"
	"strconv"
)

// Numbers of the operators' commands; see command.go.
const (
	numPutVhost             = 56
	numSetVhostLimits       = 57
	numSetUserLimits        = 58
	numSetTopicPermission   = 59
	numClearTopicPermission = 60
	numSetGlobalParameter   = 61
	numClearGlobalParameter = 62
	numSetUserTags          = 63
	numSetUserPassword      = 64
)

// Limit is one limit of a vhost or a user. A negative value means no limit.
type Limit struct {
	Name  string `msgpack:"n"`
	Value int64  `msgpack:"v"`
}

// Names of the limits that Warren enforces.
const (
	// LimitConnections limits the connections of a vhost or a user over the whole cluster. The nodes that accept connections enforce it.
	LimitConnections = "max-connections"
	// LimitQueues limits the queues of a vhost. At the limit, DeclareQueue is refused with CodeLimit.
	LimitQueues = "max-queues"
	// LimitBytes (FeatureRelease5) limits the bytes in the queues of a vhost. Above the limit, the vhost's publishers are blocked.
	LimitBytes = "max-bytes"
	// LimitChannels limits the channels of a user over the whole cluster.
	LimitChannels = "max-channels"
)

// Limits are all limits of a vhost or a user, sorted by name. Immutable.
type Limits struct {
	Owner  string  `msgpack:"o"` // the vhost or the user
	Limits []Limit `msgpack:"l"`
}

// Get returns the limit of that name. ok is false if there is no such limit. l may be nil.
func (l *Limits) Get(name string) (value int64, ok bool) {
	if l == nil {
		return 0, false
	}
	for _, one := range l.Limits {
		if one.Name == name && one.Value >= 0 {
			return one.Value, true
		}
	}
	return 0, false
}

// TopicPermission holds two regular expressions: Write for the routing keys with which a user may publish to a topic exchange, and Read for
// the keys with which the user may bind to it. A user who has no TopicPermission for an exchange may use any key. Immutable.
type TopicPermission struct {
	User     string `msgpack:"u"`
	Vhost    string `msgpack:"v"`
	Exchange string `msgpack:"x"`
	Write    string `msgpack:"w"`
	Read     string `msgpack:"r"`
}

// Global is a global runtime parameter; Value is JSON. Immutable.
type Global struct {
	Name  string `msgpack:"n"`
	Value string `msgpack:"v"`
}

// PutVhost creates a virtual host, or updates the description, tags and default queue type of an existing one. Result.Created says which
// has happened.
type PutVhost struct {
	Name             string   `msgpack:"n"`
	Description      string   `msgpack:"d"`
	Tags             []string `msgpack:"t"`
	DefaultQueueType string   `msgpack:"q"`
}

// SetVhostLimits replaces the limits of a vhost; an empty list removes them. It is refused with CodeNotFound if the vhost does not exist.
type SetVhostLimits struct {
	Vhost  string  `msgpack:"v"`
	Limits []Limit `msgpack:"l"`
}

// SetUserLimits changes the limits of a user. Limits replace the limits of the same names, and the limits named in Clear are removed. With
// All, all limits are removed first. It is refused with CodeNotFound if the user does not exist.
type SetUserLimits struct {
	User   string   `msgpack:"u"`
	Limits []Limit  `msgpack:"l"`
	Clear  []string `msgpack:"c"`
	All    bool     `msgpack:"a"`
}

// SetTopicPermission sets a user's topic permission for an exchange, which need not exist. It is refused with CodeNotFound if the vhost or
// the user does not exist.
type SetTopicPermission struct {
	Permission TopicPermission `msgpack:"p"`
}

// ClearTopicPermission removes a user's topic permission for one exchange, or with All for every exchange of a vhost. It is no error if
// there is none.
type ClearTopicPermission struct {
	User     string `msgpack:"u"`
	Vhost    string `msgpack:"v"`
	Exchange string `msgpack:"x"`
	All      bool   `msgpack:"a"`
}

// SetGlobalParameter sets a global parameter; Value is JSON. The one called cluster_name is the cluster's name.
type SetGlobalParameter struct {
	Name  string `msgpack:"n"`
	Value string `msgpack:"v"`
	// Text is the value of a cluster_name as users see it.
	Text string `msgpack:"t"`
	// Once has the command refused with CodeExists if the parameter already has that value. An Import that contains the command then fails
	// too.
	Once bool `msgpack:"o,omitempty"`
}

// ClearGlobalParameter removes a global parameter; CodeNotFound if there is none.
type ClearGlobalParameter struct {
	Name string `msgpack:"n"`
}

// SetUserTags replaces a user's tags. It is refused with CodeNotFound if the user does not exist.
type SetUserTags struct {
	Name string   `msgpack:"n"`
	Tags []string `msgpack:"t"`
}

// SetUserPassword replaces a user's password hash; an empty hash removes the password. It is refused with CodeNotFound if the user does not
// exist.
type SetUserPassword struct {
	Name         string `msgpack:"n"`
	PasswordHash []byte `msgpack:"p"`
}

func (*PutVhost) number() uint16             { return numPutVhost }
func (*SetVhostLimits) number() uint16       { return numSetVhostLimits }
func (*SetUserLimits) number() uint16        { return numSetUserLimits }
func (*SetTopicPermission) number() uint16   { return numSetTopicPermission }
func (*ClearTopicPermission) number() uint16 { return numClearTopicPermission }
func (*SetGlobalParameter) number() uint16   { return numSetGlobalParameter }
func (*ClearGlobalParameter) number() uint16 { return numClearGlobalParameter }
func (*SetUserTags) number() uint16          { return numSetUserTags }
func (*SetUserPassword) number() uint16      { return numSetUserPassword }

// operatorCommands returns an empty value of some of the commands, for the decoder's table of types.
func operatorCommands() []Command {
	return []Command{&PutVhost{}, &SetVhostLimits{}, &SetUserLimits{}, &SetTopicPermission{}, &ClearTopicPermission{},
		&SetGlobalParameter{}, &ClearGlobalParameter{}, &SetUserTags{}, &SetUserPassword{}, &PauseQueue{}, &BeginEra{}, &DismissReserve{}}
}

// executeOperator carries out an operator's command; ok is false for any other.
func (s *State) executeOperator(index uint64, cmd Command) (r Result, ok bool) {
	switch c := cmd.(type) {
	case *PutVhost:
		return s.putVhost(index, c), true
	case *SetVhostLimits:
		return s.setVhostLimits(c), true
	case *SetUserLimits:
		return s.setUserLimits(c), true
	case *SetTopicPermission:
		return s.setTopicPermission(c), true
	case *ClearTopicPermission:
		return s.clearTopicPermission(c), true
	case *SetGlobalParameter:
		if g, set := tableGet(&s.globals, c.Name); c.Once && set && g.Value == c.Value {
			return refused(CodeExists, KindParameter, "", c.Name), true
		}
		tablePut(&s.globals, c.Name, &Global{Name: c.Name, Value: c.Value})
		s.changes = append(s.changes, Change{Kind: GlobalsChanged})
		if c.Name == ClusterNameParameter {
			s.rename(c.Text)
		}
		return Result{}, true
	case *ClearGlobalParameter:
		if _, ok := tableGet(&s.globals, c.Name); !ok {
			return refused(CodeNotFound, KindParameter, "", c.Name), true
		}
		tableDel(&s.globals, c.Name)
		s.changes = append(s.changes, Change{Kind: GlobalsChanged})
		return Result{}, true
	case *SetUserTags:
		return s.changeUser(c.Name, func(u *User) { u.Tags = c.Tags }), true
	case *SetUserPassword:
		return s.changeUser(c.Name, func(u *User) { u.PasswordHash = c.PasswordHash }), true
	}
	return Result{}, false
}

// ClusterNameParameter is the global parameter that is the cluster's name.
const ClusterNameParameter = "cluster_name"

// SyncThroughputParameter is the global parameter that limits the bandwidth for synchronising mirrors; see SyncThroughput. Operators use
// this name.
const SyncThroughputParameter = "warren_sync_throughput"

// SyncThroughput is how many bytes a second each node may send for all its synchronisations together; 0: no limit.
func (s *State) SyncThroughput() uint64 {
	g, ok := tableGet(&s.globals, SyncThroughputParameter)
	if !ok {
		return 0
	}
	n, err := strconv.ParseUint(g.Value, 10, 64)
	if err != nil {
		return 0 // a node that did not know this parameter has accepted an invalid value
	}
	return n
}

func (s *State) putVhost(index uint64, c *PutVhost) Result {
	created := false
	if _, ok := largeGet(&s.vhosts, c.Name); !ok {
		s.createVhost(index, c.Name)
		created = true
	}
	was, _ := largeGet(&s.vhosts, c.Name)
	now := *was
	now.Description, now.Tags, now.DefaultQueueType = c.Description, c.Tags, c.DefaultQueueType
	largePut(&s.vhosts, c.Name, &now)
	return Result{Created: created}
}

// sortedLimits makes the record of an owner's limits from a sorted copy of the list.
func sortedLimits(owner string, limits []Limit) *Limits {
	l := &Limits{Owner: owner, Limits: slices.Clone(limits)}
	slices.SortFunc(l.Limits, func(a, b Limit) int { return cmp.Compare(a.Name, b.Name) })
	return l
}

func (s *State) setVhostLimits(c *SetVhostLimits) Result {
	if _, ok := largeGet(&s.vhosts, c.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	if len(c.Limits) == 0 {
		tableDel(&s.vhostLimits, c.Vhost)
		return Result{}
	}
	tablePut(&s.vhostLimits, c.Vhost, sortedLimits(c.Vhost, c.Limits))
	return Result{}
}

func (s *State) setUserLimits(c *SetUserLimits) Result {
	if _, ok := largeGet(&s.users, c.User); !ok {
		return refused(CodeNotFound, KindUser, "", c.User)
	}
	var now []Limit
	if was, ok := tableGet(&s.userLimits, c.User); ok && !c.All {
		for _, l := range was.Limits {
			replaced := slices.ContainsFunc(c.Limits, func(o Limit) bool { return o.Name == l.Name })
			if !replaced && !slices.Contains(c.Clear, l.Name) {
				now = append(now, l)
			}
		}
	}
	now = append(now, c.Limits...)
	if len(now) == 0 {
		tableDel(&s.userLimits, c.User)
		return Result{}
	}
	tablePut(&s.userLimits, c.User, sortedLimits(c.User, now))
	return Result{}
}

func (s *State) setTopicPermission(c *SetTopicPermission) Result {
	p := c.Permission
	if r, ok := s.checkUserAndVhost(p.User, p.Vhost); !ok {
		return r
	}
	tablePut(&s.topicPermissions, key(p.Vhost, p.User, p.Exchange), &p)
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{}
}

func (s *State) clearTopicPermission(c *ClearTopicPermission) Result {
	if r, ok := s.checkUserAndVhost(c.User, c.Vhost); !ok {
		return r
	}
	if c.All {
		for _, p := range tableUnder(&s.topicPermissions, key(c.Vhost, c.User)) {
			tableDel(&s.topicPermissions, key(p.Vhost, p.User, p.Exchange))
		}
	} else {
		tableDel(&s.topicPermissions, key(c.Vhost, c.User, c.Exchange))
	}
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{}
}

// checkUserAndVhost returns a refusal and false unless both the virtual host and the user exist.
func (s *State) checkUserAndVhost(user, vhost string) (Result, bool) {
	if _, ok := largeGet(&s.vhosts, vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", vhost), false
	}
	if _, ok := largeGet(&s.users, user); !ok {
		return refused(CodeNotFound, KindUser, "", user), false
	}
	return Result{}, true
}

// changeUser replaces a user's record by a copy that change has edited, and reports UsersChanged.
func (s *State) changeUser(name string, change func(*User)) Result {
	was, ok := largeGet(&s.users, name)
	if !ok {
		return refused(CodeNotFound, KindUser, "", name)
	}
	now := *was
	change(&now)
	largePut(&s.users, name, &now)
	s.changes = append(s.changes, Change{Kind: UsersChanged})
	return Result{}
}

// forgetVhost removes the topic permissions, limits and parameters of a virtual host that is deleted.
func (s *State) forgetVhost(vhost string) {
	for _, p := range tableUnder(&s.topicPermissions, key(vhost)) {
		tableDel(&s.topicPermissions, key(p.Vhost, p.User, p.Exchange))
	}
	tableDel(&s.vhostLimits, vhost)
	for _, p := range s.Parameters(vhost) {
		tableDel(&s.parameters, parameterKey(p))
		s.parametersChanged(vhost)
	}
}

// forgetUser removes the topic permissions and limits of a user that is deleted.
func (s *State) forgetUser(user string) {
	for _, p := range tableAll(&s.topicPermissions) {
		if p.User == user {
			tableDel(&s.topicPermissions, key(p.Vhost, p.User, p.Exchange))
		}
	}
	tableDel(&s.userLimits, user)
}

// checkQueueLimit returns a refusal and false if a virtual host has as many queues as its limit max-queues allows.
func (s *State) checkQueueLimit(vhost, name string) (Result, bool) {
	limits, _ := tableGet(&s.vhostLimits, vhost)
	limit, ok := limits.Get(LimitQueues)
	if !ok || int64(countUnder(&s.queueNames, key(vhost))) < limit {
		return Result{}, true
	}
	r := refused(CodeLimit, KindQueue, vhost, name)
	r.Err.Detail = strconv.FormatInt(limit, 10)
	return r, false
}

// VhostLimits are the limits of a vhost, nil if it has none.
func (s *State) VhostLimits(vhost string) *Limits {
	l, _ := tableGet(&s.vhostLimits, vhost)
	return l
}

// UserLimits are the limits of a user, nil if it has none.
func (s *State) UserLimits(user string) *Limits {
	l, _ := tableGet(&s.userLimits, user)
	return l
}

// AllVhostLimits are the limits of all virtual hosts that have any, by ascending name.
func (s *State) AllVhostLimits() []*Limits { return tableAll(&s.vhostLimits) }

// AllUserLimits are the limits of all users that have any, by ascending name.
func (s *State) AllUserLimits() []*Limits { return tableAll(&s.userLimits) }

// TopicPermission is a user's topic permission for an exchange.
func (s *State) TopicPermission(vhost, user, exchange string) (*TopicPermission, bool) {
	return tableGet(&s.topicPermissions, key(vhost, user, exchange))
}

// UserTopics are a user's topic permissions in a vhost by ascending exchange.
func (s *State) UserTopics(vhost, user string) []*TopicPermission {
	return tableUnder(&s.topicPermissions, key(vhost, user))
}

// TopicPermissions are all topic permissions by vhost, user and exchange.
func (s *State) TopicPermissions() []*TopicPermission { return tableAll(&s.topicPermissions) }

// AllPermissions are all permissions by vhost and user.
func (s *State) AllPermissions() []*Permission { return largeAll(&s.permissions) }

// Globals are the global parameters by ascending name.
func (s *State) Globals() []*Global { return tableAll(&s.globals) }
