package state

import (
	"fmt"
	"slices"
)

// Limits of the table of applied requests: how many sessions it has, and how many results of each.
const (
	maxSessions   = 64
	maxRemembered = 1024
)

// RequestWindow is how many consecutive requests a session may span, from the oldest that its proposer may still repeat to the newest.
// Beyond that, the oldest request is answered with CodeForgotten.
const RequestWindow = maxRemembered

// session has nothing to do with MQTT. It holds the results of one proposing process's requests, so that a retried request gets the result
// of its first application instead of being executed twice.
type session struct {
	ID    uint64   `msgpack:"i"`
	Used  uint64   `msgpack:"u"` // index of its newest command
	Floor uint64   `msgpack:"f"` // results up to here are forgotten
	Done  []answer `msgpack:"d"` // ascending Seq
}

// answer is the remembered result of the proposal with the number Seq.
type answer struct {
	Seq    uint64 `msgpack:"q"`
	Result Result `msgpack:"r"`
}

// Apply executes the command that Raft committed at index. The result and the changes are the same on every node. A refusal (Result.Err) is
// a normal result and changes nothing. Apply panics on a command that this version cannot read, because continuing would make the replicas
// differ. An unknown command that carries the skip bit, which marks it as safe to ignore (codec.go), is ignored instead.
func (s *State) Apply(index uint64, data []byte) (Result, []Change) {
	cmd, req, skip, err := Decode(data)
	if err != nil {
		panic(fmt.Sprintf("metadata entry %d: %v; this node is too old for the cluster, or its log is damaged", index, err))
	}
	s.index = index
	s.changes, s.changeIndexByQueue = nil, nil
	if skip {
		return Result{Index: index}, nil
	}
	if r, ok := s.rememberedResult(req); ok {
		return r, nil
	}
	r := s.execute(index, cmd)
	r.Index = index
	s.rememberResult(req, r)
	changes := s.changes
	for i := range changes {
		changes[i].Author = req.Author
	}
	s.changes, s.changeIndexByQueue = nil, nil
	return r, changes
}

// execute runs a decoded command. It handles the commands about nodes, queues and policies, and passes all others to executeTopology.
func (s *State) execute(index uint64, cmd Command) Result {
	switch c := cmd.(type) {
	case *InitCluster:
		return s.initCluster(index, c)
	case *NodeUp:
		return s.nodeUp(index, c)
	case *NodesDown:
		return s.nodesDown(index, c)
	case *MirrorReady:
		return s.mirrorReady(index, c)
	case *MirrorSynchronised:
		return s.mirrorSynchronised(index, c)
	case *MirrorUnsynchronised:
		return s.mirrorUnsynchronised(index, c)
	case *RecoverQueue:
		return s.recoverQueue(index, c)
	case *MasterActing:
		return s.masterActing(index, c)
	case *TransferMaster:
		return s.transferMaster(index, c)
	case *KeepMaster:
		return s.keepMaster(c)
	case *DropMirror:
		return s.dropMirror(index, c)
	case *MoveMirror:
		return s.moveMirror(index, c)
	case *ReplaceMirror:
		return s.replaceMirror(index, c)
	case *AddStandIn:
		return s.addStandIn(index, c)
	case *ReadmitCopy:
		return s.readmitCopy(index, c)
	case *ReleaseHolder:
		return s.releaseHolder(index, c)
	case *ReportFollowing:
		return s.reportFollowing(index, c)
	case *NotePurge:
		return s.notePurge(c)
	case *GiveBack:
		return s.giveBack(c)
	case *PromoteMirror:
		return s.promoteMirror(index, c)
	case *AddMember:
		return s.addMember(index, c)
	case *DeleteMember:
		return s.deleteMember(index, c)
	case *DeclareQueue:
		return s.declareQueue(index, c)
	case *DeleteQueue:
		return s.deleteQueue(index, c)
	case *SetHadConsumers:
		return s.setHadConsumers(c)
	case *SetPolicy:
		return s.setPolicy(index, c)
	case *ClearPolicy:
		return s.clearPolicy(index, c)
	case *SetDraining:
		return s.setDraining(index, c)
	case *CountLateEnd:
		return s.countLateEnd(c)
	case *ClaimSalvage:
		return s.claimSalvage(c)
	case *MarkDeparting:
		return s.markDeparting(index, c)
	case *ForgetNode:
		return s.forgetNode(index, c)
	case *EnableFeature:
		return s.enableFeature(index, c)
	case *RaiseFloor:
		return s.raiseFloor(index, c)
	case *Import:
		return s.importAll(index, c)
	case *SetZone:
		return s.setZone(c)
	case *Batch:
		return s.batch(index, c)
	case *LeaveOutMirror:
		return s.leaveOutMirror(index, c)
	}
	return s.executeTopology(index, cmd)
}

// executeTopology runs the commands that execute does not handle, mostly those about exchanges, bindings, virtual hosts and users. It
// panics on a command that no function handles.
func (s *State) executeTopology(index uint64, cmd Command) Result {
	switch c := cmd.(type) {
	case *DeclareExchange:
		return s.declareExchange(index, c)
	case *DeleteExchange:
		return s.deleteExchange(index, c)
	case *Bind:
		return s.bind(c)
	case *ReplayHistory:
		return s.replayHistory(c)
	case *Unbind:
		return s.unbind(c)
	case *AddVhost:
		return s.addVhost(index, c)
	case *DeleteVhost:
		return s.deleteVhost(index, c)
	case *UndeleteQueue:
		return s.undeleteQueue(index, c)
	case *UndeleteVhost:
		return s.undeleteVhost(index, c)
	case *ForgetDeleted:
		return s.forgetDeleted(c)
	case *DatePurge:
		return s.datePurge(c)
	case *ForgetRemoved:
		return s.forgetRemoved(c)
	case *DescribeDeletion:
		return s.describeDeletion(c)
	case *DropKeptCopies:
		return s.dropKeptCopies(c)
	case *MendSession:
		return s.mendSession(c)
	case *AlterQueue:
		return s.alterQueue(index, c)
	case *SetArguments:
		return s.setArguments(index, c)
	case *SetTracing:
		return s.setTracing(c)
	case *BeginEra:
		return s.beginEra(index, c)
	case *PauseQueue:
		return s.pauseQueue(c)
	case *DismissReserve:
		return s.dismissReserve(c)
	case *Protect:
		return s.protect(c)
	case *PutUser:
		return s.putUser(c)
	case *DeleteUser:
		return s.deleteUser(c)
	case *SetPermission:
		return s.setPermission(c)
	case *ClearPermission:
		return s.clearPermission(c)
	}
	if r, ok := s.executeOperator(index, cmd); ok {
		return r
	}
	if r, ok := s.executeParameter(index, cmd); ok {
		return r
	}
	panic(fmt.Sprintf("metadata entry %d: no case for %T", index, cmd))
}

// rememberedResult returns the result of a request that was applied before, or CodeForgotten if that result is no longer kept. ok is false for a new
// request.
func (s *State) rememberedResult(req Request) (r Result, ok bool) {
	se, ok := tableGet(&s.sessions, req.Session)
	if !ok || req.Session == 0 {
		return Result{}, false
	}
	for _, a := range se.Done {
		if a.Seq == req.Seq {
			return a.Result, true
		}
	}
	if req.Seq <= se.Floor {
		return Result{Index: s.index, Err: &Error{Code: CodeForgotten, Kind: "proposal", Name: fmt.Sprint(req.Seq),
			Detail: "its outcome is no longer known"}}, true
	}
	return Result{}, false
}

// rememberResult stores a request's result for later duplicates of the request, and forgets the results that the proposer no longer needs or that
// exceed maxRemembered. A refusal is stored too, because a duplicate can be committed after the proposer was told of the refusal, and must
// not succeed then. A refusal with CodeStale is not stored, because the leader prepares the command again under the same request.
func (s *State) rememberResult(req Request, r Result) {
	if req.Session == 0 {
		return
	}
	if r.Err != nil {
		if r.Err.Code == CodeStale || !s.remembersRefusals() {
			return
		}
		r = Result{Index: r.Index, Err: &Error{Code: CodeRefusedBefore}} // the wording must not become part of the state
	}
	se, ok := tableGet(&s.sessions, req.Session)
	if !ok {
		se = &session{ID: req.Session, Used: s.index}
		tablePut(&s.sessions, req.Session, se)
		s.evictSession()
	}
	se.Used = s.index
	i, _ := slices.BinarySearchFunc(se.Done, req.Seq, func(a answer, q uint64) int {
		switch {
		case a.Seq < q:
			return -1
		case a.Seq > q:
			return 1
		}
		return 0
	})
	se.Done = slices.Insert(se.Done, i, answer{req.Seq, r})
	if req.Lowest > 0 {
		se.Floor = max(se.Floor, req.Lowest-1)
	}
	if n := len(se.Done); n > maxRemembered {
		se.Floor = max(se.Floor, se.Done[n-maxRemembered-1].Seq)
	}
	cut := 0
	for cut < len(se.Done) && se.Done[cut].Seq <= se.Floor {
		cut++
	}
	se.Done = slices.Delete(se.Done, 0, cut)
}

// evictSession forgets the session that has been unused for the longest time, if there are more than maxSessions.
func (s *State) evictSession() {
	if len(s.sessions.keys) <= maxSessions {
		return
	}
	oldest := s.sessions.vals[0]
	for _, se := range s.sessions.vals {
		if se.Used < oldest.Used {
			oldest = se
		}
	}
	tableDel(&s.sessions, oldest.ID)
}

// staleError returns a refusal with CodeStale and a formatted detail.
func staleError(kind Kind, vhost, name, format string, args ...any) Result {
	return Result{Err: &Error{Code: CodeStale, Kind: kind, Vhost: vhost, Name: name, Detail: fmt.Sprintf(format, args...)}}
}

// refused returns a refusal without a detail.
func refused(code Code, kind Kind, vhost, name string) Result {
	return Result{Err: &Error{Code: code, Kind: kind, Vhost: vhost, Name: name}}
}
