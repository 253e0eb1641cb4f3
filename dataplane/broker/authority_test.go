package broker

import (
	"errors"
	"testing"

	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/broker/clients"
	"warren/metadata/base/must"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

func TestLeaderTakesNoChangeThatADownNodeHasAuthorised(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].permit(".*")
		heal := n[2].cutOff()
		defer heal()
		n[0].do(&state.DeleteUser{Name: "app"})
		if err := n[2].RefreshRights(t.Context()); !errors.Is(err, ErrNotUp) {
			t.Errorf("a node that is cut off refreshed its rights: %v", err)
		}
		back := &state.PutUser{User: state.User{Name: "back"}}
		for _, through := range n[:2] { // one of them forwards it
			_, err := through.meta.Propose(raftstore.WhileUp(t.Context(), n[2].cfg.Node), back)
			if !errors.Is(err, raftstore.ErrDeclaredDown) {
				t.Errorf("got %v", err)
			}
		}
		n[0].View(func(s *state.State) {
			if _, exists := s.User("back"); exists {
				t.Error("the user was created")
			}
		})
	})
}

func TestClosingGoesByTheDeclarationThatANodeIsDown(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		heal := n[2].cutOff()
		defer heal()
		_, silent := n[0].Clients.Close(t.Context(), clients.Selection{User: "app"})
		if status := n[0].sees(n[2]).Status; silent != 0 || status.Up() {
			t.Errorf("%d nodes were silent, and the one that is cut off is %v", silent, status)
		}
	})
}

func TestBufferIsGuardedByTopicPermissions(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		const buffer = shovel.BufferPrefix + "s -> (local):/"
		n[0].permit(".*")
		n[0].do(&state.SetTopicPermission{Permission: state.TopicPermission{
			User: "app", Vhost: "/", Exchange: "amq.topic", Read: "^public",
		}})
		guest := n[0].client().declare(buffer, nil)
		must.Succeed(t, guest.QueueBind(buffer, "public.#", "amq.topic", false, nil))
		_, _, err := n[0].app().Get(buffer, true)
		must.Succeed(t, err)
		must.Succeed(t, guest.QueueBind(buffer, "#", "amq.topic", false, nil))
		_, _, err = n[0].app().Get(buffer, true)
		fails(t, err, "read access to topic '#'")
	})
}
