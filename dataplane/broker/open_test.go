package broker

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// A start that fails says why and holds on to nothing: no goroutine, no address, no lock.
func TestFailedStartLeavesNothing(t *testing.T) {
	withComputers(t, 1, "", func(t *testing.T, n []*member) {
		a := n[0]
		for _, address := range []string{":5672", ":25672"} {
			taken, err := a.Listen(t.Context(), net.ListenConfig{}, "tcp", address)
			must.Succeed(t, err)
			_, err = Start(a.config)
			fails(t, err, address)
			must.Succeed(t, taken.Close())
		}
		missing := config.TLS{CACertFile: "missing.pem", CertFile: "missing.pem", KeyFile: "missing.pem"}
		for _, spoil := range []func(*config.Config){
			func(c *config.Config) { c.Internode.TLS = missing },
			func(c *config.Config) { c.SSLListeners, c.ClientTLS.TLS = []config.Listener{{Port: 5671}}, missing },
			func(c *config.Config) {
				c.Auth.Backends, c.Auth.LDAP.TLS.CACertFile = []config.AuthBackend{{Authn: "ldap", Authz: "internal"}}, missing.CACertFile
			},
		} {
			cfg := a.config
			cfg.Config = new(*cfg.Config)
			spoil(cfg.Config)
			_, err := Start(cfg)
			fails(t, err, "missing.pem")
		}
		startAll(a)
	})
}

// Wherever in a start the disk gives out, a later start finds what was confirmed.
func TestDiskFailsAtEachStepOfAStart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		a := n[0]
		a.client().declare("q", nil).publish("q", "1")
		stopAll(a)
		for steps := int32(0); ; steps++ {
			var done atomic.Int32
			a.disk.Fault(func(op memfs.Op) error {
				if op.Kind != memfs.OpRead && done.Add(1) > steps {
					return syscall.EIO
				}
				return nil
			})
			started, err := Start(a.config)
			a.disk.Fault(nil)
			if err == nil {
				started.Stop()
				_ = started.Run(t.Context()) // it may have met the fault after its start
				break
			}
			fails(t, err, syscall.EIO.Error())
		}
		startAll(a)
		a.client().empties("q", "1")
	})
}

// The default user is that of the cluster's first start. A later configuration opens no new way in.
func TestWhatANewClusterBeginsWith(t *testing.T) {
	const conf = "cluster_name = ours\ndefault_user = ops\ndefault_pass = ops\ndefault_vhost = v\ndefault_user_tags.monitoring = true\n" +
		"default_permissions.configure = ^own"
	withComputers(t, 1, conf, func(t *testing.T, n []*member) {
		a := n[0]
		for range 2 {
			startAll(a)
			c, err := a.logIn("ops", "v")
			must.Succeed(t, err)
			_, err = c.declare("own", nil).QueueDeclare("other", true, false, false, false, nil)
			fails(t, err, "ACCESS_REFUSED")
			if name, tags := c.conn.Properties["cluster_name"], (currentInc{a.Node}).user("ops").Tags; name != "ours" || fmt.Sprint(tags) != "[monitoring]" {
				t.Errorf("cluster %v, tags %v", name, tags)
			}
			if (currentInc{a.Node}).user("guest") != nil {
				t.Error("there is a guest")
			}
			stopAll(a)
			a.config.Config = config.Default()
		}
	})
	withComputers(t, 1, "load_definitions = /definitions.json", func(t *testing.T, n []*member) {
		startAll(n...)
		n[0].View(func(s *state.State) {
			if len(s.Users())+len(s.Vhosts()) > 0 {
				t.Errorf("beside the definitions there are %v and %v", s.Users(), s.Vhosts())
			}
		})
	})
}

// A node that starts at another address is found there, whatever the others' configuration says.
func TestNodeMoves(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[2]
		c.client().declare("q", nil)
		stopAll(c)
		c.config.Internode = config.Internode{Listen: config.Listener{Port: 7}, Address: "c:7"}
		startAll(c)
		n[0].client().publish("q", "1")
		if got := n[0].sees(c).Addresses.Internode; got != "c:7" {
			t.Errorf("it is known at %s", got)
		}
	})
}

// stop_app and reset take a node out of the cluster by way of another member.
func TestResetLeavesTheCluster(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		stopAll(n[2])
		time.Sleep(time.Second)
		cfg, err := n[2].config.Offline()
		must.Succeed(t, err)
		stopped, err := offline.Start(cfg, nil)
		must.Succeed(t, err)
		reset := stopped.Reset(t.Context(), false)
		stopped.Stop()
		_, err = stopped.Run(t.Context())
		must.Succeed(t, errors.Join(reset, err))
		if r := n[1].sees(n[2]); r != nil {
			t.Errorf("still known: %+v", r)
		}
		if err := membership.Leave(t.Context(), n[0].links, "b:25672", "rabbit@c"); err != nil {
			t.Errorf("a reset that is repeated: %v", err)
		}
		fails(t, membership.Leave(t.Context(), n[0].links, "b:25672", "rabbit@a"), "the node is up")
	})
}

// The configuration says how long a silent node is borne with, and a lease always ends for its holder first.
func TestTiming(t *testing.T) {
	inCluster(t, 3, "warren.unreachable_after = 20s\nwarren.lease = 5s", func(t *testing.T, n []*member) {
		if timing := n[0].cfg.detectorTiming(); timing.Lease >= timing.Grant || timing.Grant != 5*time.Second {
			t.Errorf("%+v", timing)
		}
		if n[2].meta.IsLeader() { // a new leader has a limit of its own
			slices.Reverse(n)
		}
		began := time.Now()
		n[2].cutOff()
		until(t, "it is declared down", func() bool { return !n[0].sees(n[2]).Status.Up() })
		if took := time.Since(began); took < 19*time.Second {
			t.Errorf("declared down after %v", took)
		}
	})
}
