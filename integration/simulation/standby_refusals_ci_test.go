//go:build ci

package simulation

import (
	"errors"
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup/standby"
)

func TestStandbyRefusesATargetWithAnAlarm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		free := s.target.Nodes[0].disk.occupy(1 << 20)
		time.Sleep(15 * time.Second)
		s.refuses(standby.PromoteOptions{DryRun: true}, "disk space alarm")
		s.refuses(standby.PromoteOptions{}, "disk space alarm")
		if !s.primary.admits() {
			t.Fatal("the primary is sealed")
		}
		free()
		time.Sleep(15 * time.Second)
		s.mustPromote(standby.PromoteOptions{})
		s.target.Nodes[0].holdsNumbers("q", 0, 5)
	})
}

// Many clients give up for good when they are told that their password is wrong.
func TestStandbyWithoutItsUsersDoesNotBlameThePassword(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n, deleted := s.target.Nodes[0], false
		_, err := s.promote(standby.PromoteOptions{}, func(request string, _ any) bool {
			after := deleted
			deleted = deleted || request == string(admin.DeleteUser)
			return after
		})
		if !errors.As(err, new(*standby.UnfinishedError)) {
			t.Fatalf("the killed tool ends with %v", err)
		}
		_, withUser := s.primary.Nodes[0].Dial()
		if _, err := n.Dial(); err == nil || errors.Is(err, rabbit.ErrCredentials) || fmt.Sprint(err) != fmt.Sprint(withUser) {
			t.Errorf("the new cluster answers %v, and the primary %v", err, withUser)
		}
		s.unseal(s.target)
		if _, err := n.Dial(); !errors.Is(err, rabbit.ErrCredentials) {
			t.Errorf("without the seal, an unknown user gets %v", err)
		}
	})
}
