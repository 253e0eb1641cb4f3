package state

import (
	"encoding/json"
	"slices"

	"warren/metadata/policy"
)

// Which commands older nodes must not see, and how their state is converted when a flag is enabled. A rule that a flag
// has changed asks for the flag where it stands, since old logs must replay to the same state.

// FeatureOf is the flag that has to be enabled before the command may be proposed; "" if none has to be. EnableFeature
// needs none: it is refused by a node that does not know it before any node applies it.
func FeatureOf(cmd Command) string {
	if x, ok := cmd.(*DeclareExchange); (ok && x.Type == "x-modulus-hash") || limitsBytes(cmd) {
		return FeatureRelease5
	}
	if p, ok := cmd.(*SetPolicy); ok {
		if _, has := p.Policy.Definition.Int("consumer-disconnected-timeout"); has || len(p.Policy.Definition.Retry()) > 0 {
			return FeatureRelease5
		}
	}
	if shovelsAMQP10(cmd) {
		return FeatureRelease4
	}
	if remembersJobs(cmd) || servesDevices(cmd) {
		return FeatureRelease3
	}
	if d, ok := cmd.(*DeclareQueue); ok && declaredType(d.Compared) == Quorum {
		return FeatureQuorum
	}
	if x, ok := cmd.(*DeclareExchange); ok && (x.Type == DelayedExchange || x.Type == "x-random") {
		return FeatureImport // an older node could not route through it
	}
	if x, ok := cmd.(*DeclareExchange); ok && x.Type == "x-local-random" {
		return FeatureRelease4
	}
	if x, ok := cmd.(*DeclareExchange); ok && x.Type == HistoryExchange {
		return FeatureAdoption
	}
	if p, ok := cmd.(*SetPolicy); ok && p.Policy.ApplyTo.OfOneType() {
		return FeatureImport // an older leader would match no queue
	}
	if u, ok := cmd.(*MirrorUnsynchronised); ok && (u.Unwritten || u.Written) {
		return FeatureUnwritten
	}
	if g, ok := cmd.(*SetGlobalParameter); ok && g.Once {
		return FeatureRelease3
	}
	if d, ok := cmd.(*DeleteMember); ok && d.View != 0 {
		return FeatureRelease3
	}
	switch n := cmd.number(); {
	case n == numPromoteMirror, n >= numPutVhost && n <= numSetUserPassword:
		return FeatureOperators
	case n == numSetDraining, n == numForgetNode:
		return FeatureLifecycle
	case n == numSetParameter, n == numClearParameter:
		return FeatureParameters
	case n == numReplaceParameter:
		return FeatureAdoption
	case n == numAddMember, n == numDeleteMember:
		return FeatureQueueTypes
	case n == numBatch, n == numLeaveOutMirror:
		return FeatureBatches
	case n == numCountLateEnd, n == numClaimSalvage, n == numMendSession, n == numNoteSource, n == numSwapSeal, n == numPauseQueue:
		return FeatureRelease5
	case n == numBeginEra, n == numDismissReserve:
		return FeatureRelease6
	case n == numAddStandIn, n == numReadmitCopy, n == numNotePurge, n == numGiveBack:
		return FeatureRelease8
	case n == numSetZone:
		return FeatureZones
	case n == numMoveMirror:
		return FeatureMoves
	case n == numSetTracing:
		return FeatureTracing
	case n == numReplayHistory:
		return FeatureReplay
	case n == numProtect:
		return FeatureProtection
	case n == numImport:
		return FeatureImport
	}
	return ""
}

// FeaturesOf are the flags that have to be enabled before the command may be proposed: that of FeatureOf, and those of
// an import's parts.
func FeaturesOf(cmd Command) (names []string) {
	all := []Command{cmd}
	if c, ok := cmd.(*Import); ok {
		if parts, err := c.decode(); err == nil {
			all = append(all, parts...)
		}
	}
	for _, one := range all {
		if f := FeatureOf(one); f != "" && !slices.Contains(names, f) {
			names = append(names, f)
		}
		if !slices.Contains(names, FeaturePatterns) && needsPCRE(one) {
			names = append(names, FeaturePatterns)
		}
	}
	return names
}

// needsPCRE reports whether a command stores a pattern that needs FeaturePatterns.
func needsPCRE(cmd Command) bool {
	var patterns []string
	switch c := cmd.(type) {
	case *SetPolicy:
		patterns = c.Policy.patterns()
	case *SetPermission:
		patterns = c.Permission.patterns()
	case *SetTopicPermission:
		patterns = c.Permission.patterns()
	}
	return slices.ContainsFunc(patterns, policy.NeedsPCRE)
}

func (s *State) enableFeature(index uint64, c *EnableFeature) Result {
	for _, name := range c.Names {
		if node, missing := s.Unsupported(name); missing {
			return Result{Err: &Error{Code: CodeFeature, Kind: KindFeature, Name: name, Detail: "not supported by node " + node}}
		}
	}
	return s.switchOn(index, c.Names, c.Vhosts)
}

// switchOn enables flags, and converts the state to their rules.
func (s *State) switchOn(index uint64, names []string, plans []VhostPlan) Result {
	if s.enablesTypes(names) {
		if r, ok := s.plansFit(plans); !ok {
			return r
		}
		s.adoptTypes(index, plans)
	}
	if slices.Contains(names, FeatureRelease3) && !s.FeatureEnabled(FeatureRelease3) {
		s.markUnknownPositions()
	}
	s.addFeatures(names)
	s.changes = append(s.changes, Change{Kind: FeaturesChanged})
	for _, v := range largeAll(&s.vhosts) {
		s.addTraceExchange(v.Name)
	}
	for _, q := range largeAll(&s.queues) {
		if s.lostForGood(q) {
			s.dropQueue(q)
		}
	}
	return Result{}
}

// enablesTypes reports whether enabling these flags switches FeatureQueueTypes on.
func (s *State) enablesTypes(names []string) bool {
	return slices.Contains(names, FeatureQueueTypes) && !s.FeatureEnabled(FeatureQueueTypes)
}

// plansByType matches the queues of all virtual hosts against the policies of their types.
func (p *Preparation) plansByType() (plans []VhostPlan, _ error) {
	s := p.image.State()
	for _, v := range s.Vhosts() {
		one := &Preparation{
			vhost: v, policies: s.Policies(v.Name, false), operators: s.Policies(v.Name, true), queues: s.VhostQueues(v.Name),
			byType: true, check: p.check,
		}
		plan, err := one.plan()
		if err != nil {
			return nil, err
		}
		plans = append(plans, VhostPlan{Name: v.Name, Plan: plan, Rematch: true})
	}
	return plans, nil
}

// adoptTypes gives the queues that were declared before FeatureQueueTypes their types, and all queues the policies of
// their types. A quorum queue keeps the copies that an ha-mode policy has given it.
func (s *State) adoptTypes(index uint64, plans []VhostPlan) {
	for _, was := range largeAll(&s.queues) {
		if t := was.DeclaredType(); t.ByMajority() {
			q := was.clone()
			q.Type, q.GroupSize = t, max(declaredSize(q.Compared), q.seats())
			q.Voters = min(q.GroupSize, s.dataNodes(), max(q.seats(), 1))
			s.putQueue(q)
		}
	}
	for _, v := range plans {
		s.replan(index, v.Name, v.Plan)
	}
}

// markUnknownPositions runs when FeatureRelease3 is enabled. It gives each existing shovel from a queue an UnknownPosition, so that it is not
// mistaken for a shovel that has not begun to read.
func (s *State) markUnknownPositions() {
	for _, was := range tableAll(&s.parameters) {
		var source struct {
			Queue string `json:"src-queue"`
		}
		if was.Component != "shovel" || json.Unmarshal([]byte(was.Value), &source) != nil || source.Queue == "" {
			continue
		}
		now := *was
		now.Position = new(UnknownPosition(source.Queue))
		tablePut(&s.parameters, parameterKey(&now), &now)
	}
}

// shovelsAMQP10 reports whether a command sets a shovel whose addresses an older node would pass over.
func shovelsAMQP10(cmd Command) bool {
	set, ok := cmd.(*SetParameter)
	var keys map[string]any
	return ok && set.Component == "shovel" && json.Unmarshal([]byte(set.Value), &keys) == nil &&
		(keys["src-protocol"] == "amqp10" || keys["dest-protocol"] == "amqp10")
}

// limitsBytes reports whether a command sets a limit that an older node would not keep to.
func limitsBytes(cmd Command) bool {
	set, ok := cmd.(*SetVhostLimits)
	return ok && slices.ContainsFunc(set.Limits, func(l Limit) bool { return l.Name == LimitBytes })
}
