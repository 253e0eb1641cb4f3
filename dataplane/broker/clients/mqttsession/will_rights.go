package mqttsession

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// An MQTT will is published only if its user still has the permission at that time. For the cluster's own users, the table checks the
// metadata as it releases the will. The table cannot wait for an external login service, so that service is asked in each sweep (the
// periodic scan of wills), and in a review shortly before the release.
const (
	reviewAhead = 3 * sweepInterval
	// No review is scheduled for a release later than reviewHorizon, or beyond maxReviews. Only the sweeps check those wills.
	reviewHorizon = 10 * time.Minute
	maxReviews    = 100_000
)

// MayRelease returns an error if a message in the table of sessions is a will whose user may no longer publish it. The table keeps each
// will under a key that names the will's client and user. The sweep alone would miss a will whose delay begins after the sweep, or ends
// before the next one.
func MayRelease(view func(func(*state.State)), vhost string, stored *message.Message) error {
	key, _ := mqtttable.Sessions{}.Of(stored)
	if !strings.Contains(key, willPart) {
		return nil
	}
	if err := checkInternalWill(view, vhost, key, stored); err != nil {
		clientID, _ := parseWillKey(key)
		return fmt.Errorf("client '%s': %w", clientID, err)
	}
	return nil
}

// checkInternalWill checks the permissions for a will of one of the cluster's own users. It accepts the wills of other users.
func checkInternalWill(view func(func(*state.State)), vhost, key string, will *message.Message) error {
	clientID, t := parseWillKey(key)
	if t.User == "" {
		return nil
	}
	return checkWill(view, door.User{Name: t.User, ClientID: clientID}, vhost, will)
}

// checkExternalWill checks the permissions for a will of an external login service's user, and waits for that service. It accepts the wills of
// other users.
func (s *Service) checkExternalWill(vhost, key string, will *message.Message) error {
	clientID, t := parseWillKey(key)
	if t.Grantor == nil {
		return nil
	}
	// Grantor identifies the login service, and Outsider is the user's name there. UnrevokedRights allows all that the service does not
	// refuse now.
	user := door.User{Name: t.Outsider, ClientID: clientID, Address: t.Grantor.Address, Rights: s.cfg.Accounts.UnrevokedRights(*t.Grantor, t.Outsider)}
	return checkWill(s.cfg.Node.View, user, vhost, will)
}

// checkWill checks the user's permissions for the will's virtual host, exchange and topic.
func checkWill(view func(func(*state.State)), user door.User, vhost string, will *message.Message) error {
	principal := rights.New(user, nil, rights.Metadata{View: view})
	if err := principal.Check(door.PermissionQuery{Kind: door.KindVHost, VHost: vhost}); err != nil {
		return err
	}
	q := door.PermissionQuery{Kind: door.KindExchange, VHost: vhost, Permission: rights.Write, Name: will.Exchange}
	if err := principal.Check(q); err != nil {
		return err
	}
	q.Kind, q.RoutingKey = door.KindTopic, will.RoutingKey
	return principal.Check(q)
}

// review schedules the check of a will with its user's login service for the time at.
type review struct {
	vhost, key string
	at         clock.Even
}

// reviewBeforeRelease schedules a check of a delayed will shortly before its release, if an external service holds its user's permissions.
func (s *Service) reviewBeforeRelease(vhost string, c mqtttable.Change) {
	if c.Message.Expiry == 0 || c.Message.Expiry > s.cfg.Node.Time().Add(reviewHorizon.Milliseconds()) { // a will is released at its Expiry
		return
	}
	_, t := parseWillKey(c.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.Grantor != nil && len(s.reviews) < maxReviews {
		s.reviews = append(s.reviews, review{vhost, c.Key, c.Message.Expiry.Add(-reviewAhead.Milliseconds())})
	}
}

// runDueReviews checks the wills whose scheduled reviews are due.
func (s *Service) runDueReviews() {
	now, due := s.cfg.Node.Time(), map[string][]string{}
	s.mu.Lock()
	s.reviews = slices.DeleteFunc(s.reviews, func(r review) bool {
		if r.at <= now {
			due[r.vhost] = append(due[r.vhost], r.key)
		}
		return r.at <= now
	})
	s.mu.Unlock()
	for vhost, keys := range due {
		_ = s.reviewWills(vhost, keys) // a table that cannot be read releases nothing, and its next master sweeps it
	}
}
