package state

import (
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"slices"
)

// This file has the methods that read the state. They may be called only while Apply is not running, which the owner of the State ensures
// with its lock. The records that they return are immutable and may be kept.

// Index is the Raft index of the newest command applied.
func (s *State) Index() uint64 { return s.index }

// ClusterID is the cluster's unique name; "" before InitCluster.
func (s *State) ClusterID() string { return s.clusterID }

// ClusterName is the name that users see.
func (s *State) ClusterName() string { return s.clusterName }

// Queue finds a queue by its name.
func (s *State) Queue(vhost, name string) (*Queue, bool) {
	id, ok := largeGet(&s.queueNames, key(vhost, name))
	if !ok {
		return nil, false
	}
	return largeGet(&s.queues, id)
}

// QueueByID finds a queue by its ID.
func (s *State) QueueByID(id uint64) (*Queue, bool) { return largeGet(&s.queues, id) }

// Queues are all queues by ascending ID.
func (s *State) Queues() []*Queue { return largeAll(&s.queues) }

// VhostQueues are a vhost's queues by ascending name.
func (s *State) VhostQueues(vhost string) []*Queue {
	ids := largeUnder(&s.queueNames, key(vhost))
	out := make([]*Queue, 0, len(ids))
	for _, id := range ids {
		if q, ok := largeGet(&s.queues, id); ok {
			out = append(out, q)
		}
	}
	return out
}

// Exchange finds an exchange by its name; "" is the default one.
func (s *State) Exchange(vhost, name string) (*Exchange, bool) {
	return largeGet(&s.exchanges, key(vhost, name))
}

// NamedQueues returns the queue with that name, if there is one, or VhostQueues if name is empty.
func (s *State) NamedQueues(vhost, name string) []*Queue {
	if name == "" {
		return s.VhostQueues(vhost)
	}
	if q, exists := s.Queue(vhost, name); exists {
		return []*Queue{q}
	}
	return nil
}

// Exchanges are a vhost's exchanges by ascending name.
func (s *State) Exchanges(vhost string) []*Exchange { return largeUnder(&s.exchanges, key(vhost)) }

// Bindings are a vhost's bindings by source, kind, destination and routing key. The default exchange's are not among them.
func (s *State) Bindings(vhost string) []*Binding { return largeUnder(&s.bindings, key(vhost)) }

// BindingsFrom are the bindings that lead from an exchange.
func (s *State) BindingsFrom(vhost, exchange string) []*Binding {
	return largeUnder(&s.bindings, key(vhost, exchange))
}

// BindingsTo are the bindings that lead to a queue or an exchange.
func (s *State) BindingsTo(vhost string, kind Kind, name string) []*Binding {
	return largeUnder(&s.bindingsTo, key(vhost, string(kind), name))
}

// Node finds a node by its name.
func (s *State) Node(name string) (*Node, bool) { return tableGet(&s.nodes, name) }

// Nodes are all nodes by ascending name.
func (s *State) Nodes() []*Node { return tableAll(&s.nodes) }

// Vhost finds a virtual host.
func (s *State) Vhost(name string) (*Vhost, bool) { return largeGet(&s.vhosts, name) }

// Vhosts are all virtual hosts by ascending name.
func (s *State) Vhosts() []*Vhost { return largeAll(&s.vhosts) }

// User finds a user.
func (s *State) User(name string) (*User, bool) { return largeGet(&s.users, name) }

// Users are all users by ascending name.
func (s *State) Users() []*User { return largeAll(&s.users) }

// Permission finds a user's permissions in a vhost; without any, the user may not enter it.
func (s *State) Permission(user, vhost string) (*Permission, bool) {
	return largeGet(&s.permissions, key(vhost, user))
}

// Permissions are all permissions in a vhost by ascending user.
func (s *State) Permissions(vhost string) []*Permission {
	return largeUnder(&s.permissions, key(vhost))
}

// Policy finds a policy or an operator policy.
func (s *State) Policy(vhost, name string, operator bool) (*Policy, bool) {
	return tableGet(s.policyTable(operator), key(vhost, name))
}

// Policies are a vhost's policies or operator policies by ascending priority, then name, as list_policies shows them.
func (s *State) Policies(vhost string, operator bool) []*Policy {
	ps := tableUnder(s.policyTable(operator), key(vhost))
	slices.SortStableFunc(ps, func(a, b *Policy) int { return cmp.Compare(a.Priority, b.Priority) })
	return ps
}

// policyTable returns the table of the operator policies, or of the ordinary ones.
func (s *State) policyTable(operator bool) *table[string, *Policy] {
	if operator {
		return &s.operatorPolicies
	}
	return &s.policies
}

// HashPassword is RabbitMQ's rabbit_password_hashing_sha256: the salt followed by SHA-256(salt + password). The salt has four
// random bytes.
func HashPassword(salt [4]byte, password string) []byte {
	return HashPasswordWith(HashSHA256, salt, password)
}

// HashPasswordWith is HashPassword with HashSHA512 or HashMD5, if algorithm is one of them.
func HashPasswordWith(algorithm string, salt [4]byte, password string) []byte {
	h := sha256.New()
	switch algorithm {
	case HashSHA512:
		h = sha512.New()
	case HashMD5:
		h = md5.New()
	}
	_, _ = h.Write(append(salt[:], password...)) // writing to a hash never fails
	return h.Sum(salt[:])
}

// CheckPassword reports whether the password is the user's. It returns false if the user has no password. As in RabbitMQ, it also refuses
// the empty password, which is given to users who log in by certificate. The comparison need not take constant time, because the hash is
// salted.
func (u *User) CheckPassword(password string) bool {
	algorithm := u.HashingAlgorithm()
	return algorithm != "" && password != "" && slices.Equal(u.PasswordHash, HashPasswordWith(algorithm, [4]byte(u.PasswordHash), password))
}

// RabbitMQ's names of the ways to hash a password.
const (
	HashSHA256 = "rabbit_password_hashing_sha256"
	HashSHA512 = "rabbit_password_hashing_sha512"
	HashMD5    = "rabbit_password_hashing_md5" // of users that were made before RabbitMQ 3.6
)

// HashingAlgorithm is how the password was hashed, "" if there is no password or its hash has no known length.
func (u *User) HashingAlgorithm() string {
	switch len(u.PasswordHash) - 4 {
	case sha256.Size:
		return HashSHA256
	case sha512.Size:
		return HashSHA512
	case md5.Size:
		return HashMD5
	}
	return ""
}
