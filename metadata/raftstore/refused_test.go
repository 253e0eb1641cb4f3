package raftstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/metadata/state"
)

// The first answer is lost, and a copy of the request reaches the leader when the reason for the refusal is gone.
func TestRefusedRequestStaysRefused(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	var loseNext atomic.Bool
	var lateCopy []byte
	c.tune = func(cfg *Config) {
		forward := cfg.Forward
		cfg.Forward = func(ctx context.Context, to string, data []byte) ([]byte, error) {
			answer, err := forward(ctx, to, data)
			if ctx.Value(c) != nil && loseNext.Swap(false) {
				lateCopy = data
				return nil, errCut
			}
			return answer, err
		}
	}
	c.start("a", "b", "c")
	leader := c.leader()
	c.propose(leader, &state.EnableFeature{Names: []string{state.FeatureRelease3}})
	loseNext.Store(true)
	r, err := c.at(c.follower()).Propose(context.WithValue(t.Context(), c, true), &state.DeleteVhost{Name: "v"})
	if err != nil || !errors.Is(r.Refusal(), state.ErrNotFound) {
		t.Fatalf("the deletion of a missing virtual host ends with %v, %v", r.Refusal(), err)
	}
	c.propose(leader, &state.AddVhost{Name: "v"})
	if _, err := c.at(leader).HandleForward(t.Context(), lateCopy); err != nil {
		t.Fatal(err)
	}
	if r, err := c.at(leader).Propose(t.Context(), &state.DeleteVhost{Name: "v"}); err != nil || r.Err != nil {
		t.Errorf("the late copy has deleted the virtual host: %v, %v", r.Refusal(), err)
	}
}

// A leader of an older version would accept the command, so it must not get it.
func TestProposerChecksFeatureFlagsItself(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	cmd := &state.AddStandIn{Queue: math.MaxUint64}
	c.tune = func(cfg *Config) {
		forward := cfg.Forward
		cfg.Forward = func(ctx context.Context, to string, data []byte) ([]byte, error) {
			if bytes.Contains(data, binary.BigEndian.AppendUint64(nil, cmd.Queue)) {
				t.Error("the command has gone to the leader")
			}
			return forward(ctx, to, data)
		}
	}
	c.start("a", "b", "c")
	c.leader()
	_, err := c.at(c.follower()).Propose(t.Context(), cmd)
	if e, ok := errors.AsType[*state.Error](err); !ok || e.Name != state.FeatureRelease8 {
		t.Errorf("got %v", err)
	}
}

// A verdict that waited for an election rests on old evidence, and the new leader makes its own.
func TestVerdictIsNotForwarded(t *testing.T) {
	t.Parallel()
	p := newPuppet(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := p.NodesDown(ctx, []state.DownNode{{Node: "another", Incarnation: 1}})
	if err == nil || !strings.Contains(err.Error(), "only the metadata leader") {
		t.Errorf("a follower's verdict ends with %v", err)
	}
}
