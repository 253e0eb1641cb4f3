//go:build ci

package broker

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestMQTTWillsOfANodeThatGoes(t *testing.T) {
	eachEnd(t, "warren.mqtt_will_grace = 20s", func(t *testing.T, n []*member, goes func()) {
		n[0].do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
			&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Write: ".*"}})
		watcher := n[2].device(hello{}).on("will", 1)
		for _, id := range []string{"returns", "stays away"} {
			n[0].device(hello{id: id, will: note("will", id, 1)})
		}
		n[0].device(hello{id: "forbidden", user: "app", password: "app", will: note("will", "forbidden", 1)})
		n[0].do(&state.ClearPermission{User: "app", Vhost: "/"})
		n[1].device(hello{id: "elsewhere", will: note("will", "elsewhere", 1)})
		goes()
		time.Sleep(10 * time.Second)
		n[1].comeBack(hello{id: "returns"})
		watcher.gets()
		time.Sleep(time.Minute)
		watcher.gets("stays away")
	})
}

func TestMQTTSessionSurvivesItsNode(t *testing.T) {
	for _, queueType := range []string{"classic", "quorum"} {
		eachEnd(t, "mqtt.durable_queue_type = "+queueType, func(t *testing.T, n []*member, goes func()) {
			d, writer := n[0].device(lasting("d")).on("a", 1), n[2].device(hello{})
			n[0].device(hello{id: "clean"}).on("b", 1).on("c", 0).put(retained("kept", "old", 1))
			writer.put(note("a", "1", 1), note("a", "2", 1))
			d.peek("1")
			if got := n[0].queue("mqtt-subscription-dqos1").Type.String(); got != queueType {
				t.Fatalf("the queue is %s", got)
			}
			goes()
			d = n[1].comeBack(lasting("d")).isPresent(true)
			writer.put(note("a", "3", 1))
			d.peek("1")
			d.gets("2", "3")
			n[1].comeBack(hello{id: "clean"}).on("b", 1).on("kept", 0).peek("old")
		})
	}
}

func TestMQTTWillsWaitForTheClusterToServeAgain(t *testing.T) {
	outages := map[string]func(n []*member) (ends func()){
		"each node is alone": func(n []*member) func() {
			heal := n[1].cutOff()
			time.Sleep(time.Second)
			stopAll(n[2])
			return func() { heal(); n[2].launch() }
		},
		"all stop": func(n []*member) func() {
			stopAll(n[0])
			stopAll(n[1:]...)
			return func() { startAll(n...) }
		},
	}
	for name, begins := range outages {
		t.Run(name, func(t *testing.T) {
			withMQTT(t, 3, "warren.mqtt_will_grace = 20s", func(t *testing.T, n []*member) {
				n[0].device(lasting("watcher")).on("will", 1).leave()
				for _, m := range n {
					m.device(hello{id: "returns" + m.name, will: note("will", "returns to "+m.name, 1)})
					m.device(hello{id: m.name, will: note("will", m.name, 1)})
				}
				time.Sleep(5 * time.Second)
				ends := begins(n)
				time.Sleep(time.Minute)
				ends()
				watcher := n[0].comeBack(lasting("watcher")).isPresent(true)
				time.Sleep(12 * time.Second)
				for _, m := range n {
					n[0].comeBack(hello{id: "returns" + m.name})
				}
				watcher.gets()
				time.Sleep(20 * time.Second)
				if got := slices.Sorted(slices.Values(bodiesOf(watcher.rest()))); !slices.Equal(got, []string{"a", "b", "c"}) {
					t.Errorf("the wills %q are sent", got)
				}
			})
		})
	}
}

func TestMQTTGroupKeepsTheLongestExpiryOfMembersThatJoinAtOnce(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		var joining sync.WaitGroup
		const groups = 12
		begin := make(chan struct{})
		for g := range groups {
			n[0].device(hello{expiry: 2}).on(fmt.Sprint("$share/", g, "/a"), 1).leave()
			for i := range n {
				expiry := []uint32{3000, 11, 12}[(g+i)%len(n)]
				d := n[i].device(hello{id: fmt.Sprint(g, "-", expiry), expiry: expiry})
				joining.Go(func() {
					<-begin
					d.on(fmt.Sprint("$share/", g, "/a"), 1).leave()
				})
			}
		}
		close(begin)
		joining.Wait()
		n[0].device(hello{}).put(note("a", "while away", 1))
		time.Sleep(time.Minute)
		for g := range groups {
			n[0].device(lasting(fmt.Sprint(g, "-3000"))).isPresent(true).gets("while away")
		}
	})
}

func TestMQTTSessionThatEndsSendsWhatItHasReceived(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		reader := n[0].device(hello{}).on("a", 2)
		for _, ends := range []func(){func() { time.Sleep(time.Minute) }, func() { n[0].device(hello{id: "d"}) }} {
			writer := n[0].device(hello{id: "d", resume: true, expiry: 50}).isPresent(false)
			writer.must(note("a", "x", 2), packet.PubRec)
			time.Sleep(10 * time.Minute) // it does not expire while it is connected
			writer.leave()
			reader.gets()
			ends()
			reader.gets("x")
			n[0].tableIsEmpty(state.SessionTable)
		}
	})
}

func TestMQTTWillEndsWithItsRightWithoutALeader(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		i := slices.IndexFunc(n, func(m *member) bool { return m.meta.IsLeader() })
		leader, master := n[i], n[(i+1)%3]
		watcher := master.device(hello{id: "watcher", will: note("other", "makes the table here", 1)}).on("will", 1)
		master.awaitMirrors(state.SessionTable, 2)
		master.do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
			&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
		h := lasting("app")
		h.user, h.password, h.will = "app", "app", note("will", "app", 1)
		h.will.Properties = packet.Properties{{ID: packet.WillDelay, Number: 1}}
		master.device(h).Close()
		time.Sleep(50 * time.Millisecond)
		master.do(&state.DeleteUser{Name: "app"})
		defer leader.cutOff()()
		time.Sleep(time.Minute)
		watcher.gets()
	})
}

func TestMQTTOutlastsARestartOfAll(t *testing.T) {
	for name, ends := range map[string]func(...*member){"stop": stopAll, "crash": crashAll} {
		t.Run(name, func(t *testing.T) {
			withMQTT(t, 3, "", func(t *testing.T, n []*member) {
				n[0].device(lasting("reader")).on("a", 2).leave()
				writer := n[1].device(lasting("writer"))
				writer.put(retained("r/1", "old", 0), retained("r/1", "new", 0), retained("r/2", "gone", 1), retained("r/2", "", 1), note("a", "1", 1))
				held := note("a", "2", 2)
				writer.must(held, packet.PubRec)
				ends(n...)
				startAll(n...)
				n[2].comeBack(lasting("writer")).isPresent(true).must(&packet.Packet{Type: packet.PubRel, ID: held.ID}, packet.PubComp)
				n[2].comeBack(lasting("reader")).isPresent(true).gets("1", "2")
				n[0].device(hello{}).on("r/#", 0).gets("new")
			})
		})
	}
}

// The table has no mirror left, so its master misses no lease.
func TestMQTTWillsWaitWhileTheOnlyCopyIsPaused(t *testing.T) {
	withComputers(t, 3, allPorts, func(t *testing.T, n []*member) {
		n[2].config.Witness = true
		startAll(n...)
		n[0].device(lasting("watcher")).on("will", 1).leave()
		for _, id := range []string{"returns", "stays away"} {
			n[0].device(hello{id: id, will: note("will", id, 1)})
		}
		stopAll(n[1])
		time.Sleep(10 * time.Second)
		heal := n[0].cutOff()
		until(t, "the node is paused", func() bool { return n[0].PauseReason() != "" })
		time.Sleep(time.Minute)
		heal()
		watcher := n[0].comeBack(lasting("watcher"))
		time.Sleep(5 * time.Second)
		n[0].comeBack(hello{id: "returns"})
		time.Sleep(10 * time.Second)
		watcher.gets("stays away")
	})
}

func TestMQTTGoesOnBesideAFullDisk(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		n[0].device(lasting("first")).put(note("b", "x", 2))
		n[0].awaitMirrors(state.SessionTable, 2)
		n[0].moveMaster(state.SessionTable, n[0])
		n[1].device(lasting("d")).on("a", 2).leave()
		n[1].device(hello{}).put(note("a", "waiting", 2))
		n[0].disk.Limit(1 << 30)
		space, err := n[0].disk.Space("/data")
		must.Succeed(t, err)
		n[0].disk.Limit(int64(space.Total-space.Free) + 4096)
		time.Sleep(time.Minute)
		reader := n[1].device(lasting("d"))
		time.Sleep(10 * time.Second)
		reader.gets("waiting")
		n[0].disk.Limit(0)
	})
}
