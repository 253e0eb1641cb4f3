package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/metadata/policy"
	"warren/metadata/state"
)

// retryPause is how long a proposal waits before it looks for a leader again.
const retryPause = 10 * time.Millisecond

// Propose executes a command from any node. The leader prepares and commits it. Propose retries until a leader answers, and the command is
// executed only once however often it is retried. Propose returns the result when the command has been applied on this node. A refusal is
// returned in Result.Err (or by Result.Refusal), with a nil error.
//
// The error is ctx's if ctx ended first, in which case the command may still be executed later. Other errors are ErrClosed, a
// *policy.ValidationError for a pattern that does not compile, and a *state.Error with CodePattern or CodeForgotten.
func (s *Store) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	// deduplicator merges concurrent proposals of which only the first can have an effect.
	return s.deduplicator.once(ctx, cmd, func() (state.Result, error) { return s.propose(ctx, cmd) })
}

// propose waits for a free slot among the proposals in flight, checks the command's feature flags, and proposes it. If the answer to a
// refused proposal was lost, the retry is answered with CodeRefusedBefore, which does not give the reason. propose then makes a new request
// to learn the reason.
func (s *Store) propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	slots := s.slots
	if state.IsUrgent(cmd) { // publishers wait for the command because a node has failed
		slots = s.urgentSlots
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return state.Result{}, fmt.Errorf("propose %T: %w", cmd, ctx.Err())
	case <-s.ctx.Done():
		return state.Result{}, ErrClosed
	}
	if _, refused := s.refuseUnsupported(cmd); refused { // the leader may be too old to know that the command needs a flag
		if err := s.CatchUp(ctx); err != nil { // the flag may have just been enabled
			return state.Result{}, err
		}
		if rep, refused := s.refuseUnsupported(cmd); refused {
			return state.Result{}, fmt.Errorf("propose %T: %w", cmd, rep.Refused)
		}
	}
	for {
		r, err := s.request(ctx, cmd)
		if err != nil || r.Err == nil || r.Err.Code != state.CodeRefusedBefore {
			return r, err
		}
	}
}

// request proposes a command under a new number, repeats it until a leader answers, and waits until the result is applied on this node.
func (s *Store) request(ctx context.Context, cmd state.Command) (state.Result, error) {
	req, end := s.requests.begin()
	defer end()
	req.Author = Author(ctx)
	data, err := state.Encode(cmd, req)
	if err != nil {
		return state.Result{}, err
	}
	began := time.Now()
	rep, err := s.ask(ctx, request{Kind: kindPropose, Data: data, Early: onlyDropsMirrors(cmd), WhileUp: whileUpNode(ctx), noForward: s.declaresOthersDown(cmd)})
	if err != nil {
		return state.Result{}, fmt.Errorf("propose %T: %w", cmd, err)
	}
	if err := s.WaitApplied(ctx, rep.Result.Index); err != nil {
		return rep.Result, err
	}
	if s.cfg.Committed != nil {
		s.cfg.Committed(time.Since(began))
	}
	return rep.Result, nil
}

// onlyDropsMirrors reports whether a command only takes mirrors out of views, as all urgent commands but NodesDown do. Such a command
// promotes no mirror, so it need not wait for a new leader's firstSteps, which declare the silent nodes down and take seconds if the old
// leader is silent.
func onlyDropsMirrors(cmd state.Command) bool {
	_, down := cmd.(*state.NodesDown)
	return state.IsUrgent(cmd) && !down
}

// declaresOthersDown reports whether a command declares another node down. Only the leader may propose that, and the proposal is not forwarded to
// its successor: the evidence is out of date after an election, and the next leader gathers its own.
func (s *Store) declaresOthersDown(cmd state.Command) bool {
	down, ok := cmd.(*state.NodesDown)
	return ok && slices.ContainsFunc(down.Nodes, func(n state.DownNode) bool { return n.Node != s.cfg.Self })
}

// NodesDown proposes state.NodesDown, and returns a refusal as a *state.Error. It is one of the methods by which metadata/detector uses
// Raft, with Leader, IsLeader, Applied, Voters and ElectNow.
func (s *Store) NodesDown(ctx context.Context, down []state.DownNode) error {
	r, err := s.Propose(ctx, &state.NodesDown{Nodes: down})
	if err != nil {
		return err
	}
	return r.Refusal()
}

// CatchUp waits until this node has applied everything that was committed when it was called. A node calls it before it proposes its
// NodeUp.
func (s *Store) CatchUp(ctx context.Context) error {
	_, err := s.catchUp(ctx, request{Kind: kindRead})
	return err
}

// catchUp sends a read request to the leader, and returns the reply once this node has applied the index in it.
func (s *Store) catchUp(ctx context.Context, read request) (reply, error) {
	rep, err := s.ask(ctx, read)
	if err != nil {
		return rep, fmt.Errorf("catch up with the metadata leader: %w", err)
	}
	return rep, s.WaitApplied(ctx, rep.Result.Index)
}

// lastLeaderAnswer records the leader that last answered a request, and an index that it had applied by then.
type lastLeaderAnswer struct {
	node    string
	applied uint64
}

// AppliedBy returns an index that a node is known to have applied, from its last answer as leader, or 0 if none is known.
func (s *Store) AppliedBy(node string) uint64 {
	if last := s.lastLeaderAnswer.Load(); last != nil && last.node == node {
		return last.applied
	}
	return 0
}

// AddVoter makes a node a voter of the group; it must be running with an empty store (Config.Join). Repeating it is harmless.
func (s *Store) AddVoter(ctx context.Context, p Peer) error {
	if _, err := s.ask(ctx, request{Kind: kindAdd, Name: p.Name, Addr: p.Addr}); err != nil {
		return fmt.Errorf("add %s to the metadata group: %w", p.Name, err)
	}
	return nil
}

// RemoveMember takes a node out of the group. Repeating it is harmless.
func (s *Store) RemoveMember(ctx context.Context, name string) error {
	if leader, _ := s.Leader(); leader == name { // demoting makes it step down and, unlike a removal, may be retried at its successor
		if _, err := s.ask(ctx, request{Kind: kindDemote, Name: name}); err != nil {
			return fmt.Errorf("remove %s from the metadata group: %w", name, err)
		}
	}
	err := s.changeMember(ctx, request{Kind: kindRemove, Name: name})
	if errors.Is(err, errInDoubt) {
		if known, asking := s.KnowsMember(ctx, name); asking == nil && !known {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("remove %s from the metadata group: %w", name, err)
	}
	return nil
}

var errInDoubt = errors.New("the metadata leader did not say whether that was done; look at cluster_status, and try again if it was not")

// changeMember sends a change of the members exactly once, to a leader that has just answered. Raft's log does not say which request made
// such a change, so a retry could undo what somebody else has done since. It returns errInDoubt if the outcome is unknown.
func (s *Store) changeMember(ctx context.Context, req request) error {
	if _, err := s.ask(ctx, request{Kind: kindKnows, Name: req.Name}); err != nil {
		return err
	}
	rep := s.askLeaderOnce(ctx, req)
	if rep.Retry {
		return errInDoubt
	}
	return rep.err()
}

// Kinds of forwarded requests.
const (
	kindPropose = iota + 1 // commit a command
	kindRead               // ask for the index up to which a node must catch up
	kindAdd                // add a voter
	kindRemove             // remove a member
	kindAdmit              // add an empty node as a non-voter
	kindDemote             // take a member's vote away
	kindKnows              // ask whether a node is a member
	kindMarks
	kindDiffers
	kindWithdraw
	kindDistance
)

// request is what one Store asks of another, usually of the leader. Data is the encoded command of kindPropose. Name and Addr name a member; for
// kindDiffers, Name is the reason.
type request struct {
	Kind uint8  `msgpack:"k"`
	Data []byte `msgpack:"d"`
	Name string `msgpack:"n"`
	Addr string `msgpack:"a"`
	// Early means that the command need not wait for a new leader's firstSteps.
	Early bool `msgpack:"e,omitempty"`
	// WhileUp is the node that must be up for the command to be taken.
	WhileUp string `msgpack:"u,omitempty"`
	// These fields are for kindRead. Asker is the reading node, and Term is its Raft term after the read began. Promise is the duration of
	// the read lease that the node Name asks for.
	Asker   string        `msgpack:"q,omitempty"`
	Term    uint64        `msgpack:"t,omitempty"`
	Promise time.Duration `msgpack:"p,omitempty"`

	noForward bool // the request must not be forwarded; see declaresOthersDown
}

// reply is the answer to a request. Retry means that the outcome is unknown and the request should be repeated: the node does not lead, is not
// ready, or did not answer.
type reply struct {
	Retry   bool              `msgpack:"r"`
	Result  state.Result      `msgpack:"s"`
	Refused *state.Error      `msgpack:"e"` // refused before it was proposed
	Invalid string            `msgpack:"v"` // a policy.ValidationError
	Failed  string            `msgpack:"f"`
	Yes     bool              `msgpack:"y,omitempty"`
	Marks   map[uint64][]byte `msgpack:"m,omitempty"`
	Down    bool              `msgpack:"w,omitempty"` // see request.WhileUp
	// Promise is the duration of the read lease that Yes grants; 0 means shortPromise.
	Promise  time.Duration `msgpack:"p,omitempty"`
	Distance time.Duration `msgpack:"x,omitempty"` // see Store.roundTripToMajority
}

// err returns the refusal or failure in a reply as an error. A refusal by the state is a result and not an error, except for CodeForgotten.
func (r reply) err() error {
	switch {
	case r.Down:
		return ErrDeclaredDown
	case r.Refused != nil:
		return r.Refused
	case r.Invalid != "":
		return &policy.ValidationError{Text: r.Invalid}
	case r.Failed != "":
		return errors.New(r.Failed)
	case r.Result.Err != nil && r.Result.Err.Code == state.CodeForgotten:
		return r.Result.Err
	}
	return nil
}

// ask sends a request to the leader, and retries until it is answered or ctx ends.
func (s *Store) ask(ctx context.Context, req request) (reply, error) {
	for {
		rep := s.askLeaderOnce(ctx, req)
		if !rep.Retry {
			return rep, rep.err()
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			leader, _ := s.Leader()
			return reply{}, fmt.Errorf("no answer from the metadata leader (%q): %w", leader, ctx.Err())
		case <-s.ctx.Done():
			return reply{}, ErrClosed
		}
	}
}

// askLeaderOnce makes one attempt to bring a request to the leader, which may be this node. The reply has Retry if there is no leader, or if the leader
// changes before it answers.
func (s *Store) askLeaderOnce(ctx context.Context, req request) reply {
	leader, term := s.Leader()
	if req.Kind == kindRead {
		req.Asker, req.Term = s.cfg.Self, term
	}
	switch {
	case leader == s.cfg.Self:
		return s.serve(ctx, req)
	case req.noForward:
		return reply{Failed: "only the metadata leader declares nodes down, and this node does not lead"}
	case leader == "":
		return reply{Retry: true}
	}
	// The attempt is cancelled when the leader changes, since a frozen node would never answer.
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := s.leading.onChange(cancel)
	defer stop()
	if now, _ := s.Leader(); now != leader {
		return reply{Retry: true}
	}
	rep := s.forward(attempt, leader, req)
	if rep.Result.Index > s.AppliedBy(leader) {
		s.lastLeaderAnswer.Store(&lastLeaderAnswer{leader, rep.Result.Index})
	}
	return rep
}

// forward sends a request to another node, and returns its reply. A failure to reach the node becomes Retry.
func (s *Store) forward(ctx context.Context, node string, req request) reply {
	data, err := encode(&req)
	if err != nil {
		return reply{Failed: err.Error()}
	}
	answer, err := s.cfg.Forward(ctx, node, data)
	if err != nil {
		return reply{Retry: true}
	}
	var rep reply
	if err := msgpack.NewDecoder(bytes.NewReader(answer)).Decode(&rep); err != nil {
		return reply{Failed: fmt.Sprintf("answer of %s: %v", node, err)}
	}
	return rep
}

// HandleForward answers a request that another node's Store sent here through Config.Forward. The error is for a request that
// cannot be read; everything else is in the answer.
func (s *Store) HandleForward(ctx context.Context, data []byte) ([]byte, error) {
	var req request
	if err := msgpack.NewDecoder(bytes.NewReader(data)).Decode(&req); err != nil {
		return nil, fmt.Errorf("read forwarded request: %w", err)
	}
	rep := s.serve(ctx, req)
	return encode(&rep)
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := msgpack.NewEncoder(&b)
	enc.UseCompactInts(true)
	if err := enc.Encode(v); err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return b.Bytes(), nil
}
