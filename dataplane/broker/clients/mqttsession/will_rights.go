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

// A will is sent with the rights that its user has then. The table asks the metadata as it releases one. It cannot
// wait for a login service, so that is asked by each sweep, and once more shortly before the release.
const (
	reviewAhead = 3 * sweepLook
	// Beyond reviewHorizon, and beyond maxReviews, only the sweeps ask.
	reviewHorizon = 10 * time.Minute
	maxReviews    = 100_000
)

// MayRelease refuses a message in the table of sessions if it is a will whose user has lost the right to it. The sweep alone would miss a
// will that begins its delay after it, or becomes due before it.
func MayRelease(view func(func(*state.State)), vhost string, stored *message.Message) error {
	key, _ := mqtttable.Sessions{}.Of(stored)
	if !strings.Contains(key, willPart) {
		return nil
	}
	if err := mayPublish(view, vhost, key, stored); err != nil {
		clientID, _ := readTestament(key)
		return fmt.Errorf("client '%s': %w", clientID, err)
	}
	return nil
}

// mayPublish is for the cluster's own users.
func mayPublish(view func(func(*state.State)), vhost, key string, will *message.Message) error {
	clientID, t := readTestament(key)
	if t.User == "" {
		return nil
	}
	return checkWill(view, door.User{Name: t.User, ClientID: clientID}, vhost, will)
}

// stillGranted is for those of a login service, and waits for that.
func (s *Service) stillGranted(vhost, key string, will *message.Message) error {
	clientID, t := readTestament(key)
	if t.Grantor == nil {
		return nil
	}
	user := door.User{Name: t.Outsider, ClientID: clientID, Address: t.Grantor.Address, Rights: s.cfg.Accounts.Remaining(*t.Grantor, t.Outsider)}
	return checkWill(s.cfg.Node.View, user, vhost, will)
}

func checkWill(view func(func(*state.State)), user door.User, vhost string, will *message.Message) error {
	principal := rights.New(user, nil, rights.Metadata{View: view})
	if err := principal.Check(door.Question{Kind: door.KindVHost, VHost: vhost}); err != nil {
		return err
	}
	q := door.Question{Kind: door.KindExchange, VHost: vhost, Permission: rights.Write, Name: will.Exchange}
	if err := principal.Check(q); err != nil {
		return err
	}
	q.Kind, q.RoutingKey = door.KindTopic, will.RoutingKey
	return principal.Check(q)
}

// review is a will about which its login service is asked at a time.
type review struct {
	vhost, key string
	at         clock.Even
}

func (s *Service) reviewBeforeRelease(vhost string, c mqtttable.Change) {
	if c.Message.Expiry == 0 || c.Message.Expiry > s.cfg.Node.Time().Add(reviewHorizon.Milliseconds()) {
		return
	}
	_, t := readTestament(c.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.Grantor != nil && len(s.reviews) < maxReviews {
		s.reviews = append(s.reviews, review{vhost, c.Key, c.Message.Expiry.Add(-reviewAhead.Milliseconds())})
	}
}

func (s *Service) reviewDue() {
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
		_ = s.executeAll(vhost, keys) // a table that cannot be read releases nothing, and its next master sweeps it
	}
}
