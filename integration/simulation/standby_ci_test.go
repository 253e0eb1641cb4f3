//go:build ci

package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/standby"
	"warren/dataplane/base/files/vfs"
	"warren/metadata/state"
)

// followed has five messages in the queue q, and a cut of them.
func followed(t *testing.T, nodes int) (s *sites, kill func()) {
	s = twoSites(t, 1, nodes, 1)
	s.primary.fill(s.primary.Nodes[0], "q", 5)
	kill = s.follow()
	s.awaitCut()
	return s, kill
}

func (s *sites) mustPromote(o standby.PromoteOptions) {
	s.t.Helper()
	_, err := s.promote(o, nil)
	must(s.t, err)
}

func (s *sites) refuses(o standby.PromoteOptions, text string) {
	s.t.Helper()
	_, err := s.promote(o, nil)
	says(s.t, []string{fmt.Sprint(err)}, text)
}

func supersedes(_ string, args any) bool {
	c, ok := args.(admin.SealChange)
	return ok && c.Now.Role == state.SealSuperseded
}

func TestStandbySwitchOutlivesItsToolAtEachStep(t *testing.T) {
	changes := []string{
		string(admin.SwapSeal), string(admin.AwaitSealEnforced), string(admin.DeleteUser), string(admin.SetGlobalParameter),
		string(admin.ClearGlobalParameter), string(admin.BackupRestore),
	}
	for step, finished := int64(1), false; !finished && !t.Failed(); step++ {
		synctest.Test(t, func(t *testing.T) {
			s, _ := followed(t, 1)
			var steps atomic.Int64
			_, err := s.promote(standby.PromoteOptions{}, func(request string, _ any) bool {
				return slices.Contains(changes, request) && steps.Add(1) == step
			})
			finished = err == nil
			last := 5
			if s.primary.admits() {
				publish(t, s.primary.Nodes[0].channel(), "q", 5, 6)
				last++
			}
			s.mustPromote(standby.PromoteOptions{})
			s.target.Nodes[0].holdsNumbers("q", 0, last)
			if s.primary.admits() {
				t.Errorf("after a crash at step %d, both sites serve", step)
			}
		})
	}
}

func TestStandbySealHoldsAndCanBeRemoved(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 3)
		n := s.primary.Nodes[0]
		_, err := n.channel().QueueDeclare("auto", true, true, false, false, nil)
		must(t, err)
		declareQueue(t, n.channel(), "brief", rabbit.Table{"x-expires": 20_000})
		publish(t, n.channel(), "auto", 0, 3)
		_, err = s.primary.Nodes[1].channel().Consume("auto", "", false, false, false, false, nil)
		must(t, err)
		if _, err := s.promote(standby.PromoteOptions{}, supersedes); !errors.As(err, new(*standby.UnfinishedError)) {
			t.Fatalf("the killed tool ends with %v", err)
		}
		for _, n := range []*Node{s.primary.Nodes[2], s.target.Nodes[0]} {
			n.Kill()
			n.Start()
		}
		time.Sleep(30 * time.Second)
		if s.primary.admits() || s.target.admits() {
			t.Fatal("a sealed cluster serves")
		}
		s.unseal(s.primary)
		s.awaitCut()
		s.refuses(standby.PromoteOptions{Force: true}, "is not empty")
		s.unseal(s.target)
		time.Sleep(6 * time.Second)
		for _, n := range []*Node{n, s.target.Nodes[0]} {
			n.holdsNumbers("auto", 0, 3)
			n.holdsNumbers("brief")
		}
	})
}

func TestStandbyStaysSealedIfThePrimaryWasOpened(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		_, err := s.promote(standby.PromoteOptions{}, func(request string, args any) bool {
			if supersedes(request, args) {
				s.unseal(s.primary)
			}
			return false
		})
		says(t, []string{fmt.Sprint(err)}, "the switch was given up")
		if s.target.admits() || !s.primary.admits() {
			t.Errorf("the switch has gone on: %v", err)
		}
	})
}

func TestStandbyKeepsItsCompleteCutWhileAQueueIsDown(t *testing.T) {
	for partial, last := range map[bool]int{false: 5, true: 7} {
		synctest.Test(t, func(t *testing.T) {
			s := twoSites(t, 1, 3, 1)
			ch := s.primary.Nodes[0].channel()
			declareQueue(t, ch, "q", nil)
			declareQueue(t, s.primary.Nodes[2].channel(), "alone", nil)
			publish(t, ch, "q", 0, 5)
			s.follow()
			s.awaitCut()
			s.primary.Nodes[2].Kill()
			says(t, s.await("a partial cut", func(r *standby.Record) bool { return r.Partial != nil }).Problems, `is partial: queue "alone"`)
			s.refuses(standby.PromoteOptions{Force: true}, "--partial")
			publish(t, ch, "q", 5, 7)
			time.Sleep(5 * time.Second)
			s.cutLine(true)
			s.refuses(standby.PromoteOptions{}, "With --force")
			s.mustPromote(standby.PromoteOptions{Force: true, Complete: !partial})
			s.refuses(standby.PromoteOptions{Force: true, Complete: partial, Partial: !partial}, "has used the other cut")
			s.target.Nodes[0].holdsNumbers("q", 0, last)
		})
	}
}

func TestStandbyGetsNoMessageTwiceAfterARollingRestart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 3, 1)
		must(t, setPolicy(s.primary.Nodes[0], mirrored))
		ch := s.primary.Nodes[0].channel()
		declareQueue(t, ch, "q", nil)
		publishSized(t, ch, "q", 0, 300, 10_000)
		s.follow()
		s.awaitCut()
		s.carried.Store(0)
		for _, n := range s.primary.Nodes {
			must(t, n.Stop())
			s.awaitCut()
			n.Start()
			time.Sleep(5 * time.Second)
		}
		if cut := s.awaitCut(); cut.Messages != 300 || s.carried.Load() > 300e3 {
			t.Errorf("the line has carried %d bytes for %+v", s.carried.Load(), cut)
		}
	})
}

func TestStandbyIdleRoundIsShort(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		ch := s.primary.Nodes[0].channel()
		for i := range 400 {
			declareQueue(t, ch, fmt.Sprint("queue-", i), nil)
			publish(t, ch, fmt.Sprint("queue-", i), 0, 1)
		}
		first := s.awaitCut()
		s.carried.Store(0)
		if cut := s.awaitCut(); cut.Backup != first.Backup || first.Age() > 6*time.Second || s.carried.Load() > 15e3 {
			t.Errorf("the line has carried %d bytes between %+v and %+v", s.carried.Load(), first, cut)
		}
	})
}

// Each round's file has a message that stays, beside many that go.
func TestStandbyDirectoryStaysSmall(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const rounds = 80
		s, _ := followed(t, 1)
		ch := s.primary.Nodes[0].channel()
		declareQueue(t, ch, "busy", nil)
		for i := 5; i < rounds; i++ {
			s.primary.Nodes[0].takeAll("busy")
			live := i * 10_000
			publishSized(t, ch, "q", i, i+1, 10_000)
			if i < 30 {
				publishSized(t, ch, "busy", 0, 20, 10_000)
				live += 200_000
			}
			s.awaitCut()
			if files, bytes := s.stored(); files > 35 || bytes > int64(2*live+400e3) {
				t.Fatalf("round %d has left %d bytes in %d files for %d living ones", i, bytes, files, live)
			}
		}
		files, _ := filepath.Glob(filepath.Join(s.dir, "data", "*"))
		must(t, os.Remove(files[0]))
		s.mustPromote(standby.PromoteOptions{})
		s.target.Nodes[0].holdsNumbers("q", 0, rounds)
	})
}

func TestStandbyAgeGrowsWhileTheFollowerIsDead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, kill := followed(t, 3)
		n := s.primary.Nodes[2]
		finds := func(kind string) {
			t.Helper()
			must(t, n.Ask(func(ctx context.Context, node admin.Node) error {
				d, err := admin.Examine.Ask(ctx, node, admin.Scope{})
				if !slices.ContainsFunc(d.Findings, func(f admin.Finding) bool { return f.Kind == kind }) {
					t.Errorf("the doctor does not find %s in %+v", kind, d.Findings)
				}
				return err
			}))
		}
		s.awaitCut()
		finds("standby")
		n.putPolicy("placed", "^none$", 0, `{"ha-mode":"nodes","ha-params":["rabbit@n1"]}`)
		time.Sleep(5 * time.Second)
		finds("standby_unfit")
		kill()
		n.Kill()
		n.Start()
		time.Sleep(admin.StandbyLagThreshold)
		finds("standby_behind")
	})
}

func TestStandbyRefusesMistakes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, kill := followed(t, 1)
		fails := func(err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Errorf("the error is %v, want %v", err, want)
			}
		}
		fails(s.tryFollow(t.Context(), s.primary), vfs.ErrLocked)
		kill()
		fails(s.tryFollow(t.Context(), s.target), backup.ErrOtherCluster)
		_, err := tool{node: s.primary.Nodes[0], dir: s.dir}.tryCreate(t.Context(), backup.CreateOptions{})
		fails(err, archive.ErrNoBackups)
		s.mustPromote(standby.PromoteOptions{DryRun: true})
		declareQueue(t, s.target.Nodes[0].channel(), "other", nil)
		s.refuses(standby.PromoteOptions{Force: true}, `is not empty: it has queue "other"`)
		if !s.primary.admits() || !s.target.admits() {
			t.Error("a cluster was sealed")
		}
		s.target = s.primary
		s.refuses(standby.PromoteOptions{}, "belongs to the primary")
		s.dir = t.TempDir()
		tool{node: s.primary.Nodes[0], dir: s.dir}.create()
		fails(s.tryFollow(t.Context(), s.primary), standby.ErrNoStandby)
	})
}

func TestStandbyRefusesATargetThatCouldNotConfirm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 2)
		must(t, setPolicy(s.primary.Nodes[0], `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":2}`))
		s.refuses(standby.PromoteOptions{}, "too few nodes")
		if !s.primary.admits() {
			t.Error("the primary is sealed")
		}
	})
}

func TestStandbySaysThatItsLastStepWaits(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		_, err := s.promote(standby.PromoteOptions{}, func(request string, args any) bool {
			if supersedes(request, args) {
				s.cutLine(true)
			}
			return false
		})
		says(t, []string{fmt.Sprint(err)}, "tell the primary that it is superseded")
		says(t, s.said, "run it again with --force")
		s.mustPromote(standby.PromoteOptions{Force: true})
		s.target.Nodes[0].holdsNumbers("q", 0, 5)
	})
}

func TestStandbySaysThatTheNewClusterDoesNotAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		cut := func(on bool) { s.target.changeLine(s.host, func(p *Path) { p.Cut = on }) }
		_, err := s.promote(standby.PromoteOptions{}, func(request string, args any) bool {
			if supersedes(request, args) {
				cut(true)
				time.AfterFunc(20*time.Second, func() { cut(false) })
			}
			return false
		})
		must(t, err)
		says(t, s.said, "the new cluster does not answer")
		s.target.Nodes[0].holdsNumbers("q", 0, 5)
	})
}
