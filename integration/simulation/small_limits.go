package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"

	"warren/dataplane/broker/queues/flowlimits"
	"warren/integration/simulation/trace"
)

// A history has too little traffic to fill windows of their real size. So each history makes a few limits small. A limit is
// named by its place in flowlimits.Limits, such as "Queue.ConsumerCount".

// smallLimits are the values that a limit may get.
var smallLimits = map[string][]int{
	"Queue.PublishCount":    {1, 3, 8},
	"Queue.PublishBytes":    {1, 2000},
	"Queue.ConsumerCount":   {1, 2, 7},
	"Queue.ConsumerBytes":   {1, 2000},
	"Queue.UnstableAcks":    {2, 8, 30},
	"Queue.Letters":         {1, 3},
	"Queue.LetterBytes":     {1, 2000},
	"Queue.PendingLetters":  {1, 4},
	"Queue.BatchItems":      {1, 3},
	"Queue.BatchBytes":      {1, 500},
	"Queue.TurnBytes":       {50, 500},
	"Queue.PacedPublishes":  {1, 4},
	"Queue.FlushDeliveries": {1, 3},
	"Queue.FlushDiscards":   {1, 3},
	"Queue.FlushRetries":    {1, 2},
	"Queue.FlushReads":      {1, 3},
	"Queue.CallDelay":       {1},
	"Queue.DoubtMarks":      {1, 3},
	"Queue.DatedReads":      {1},
	"Queue.DatedBytes":      {1},

	"Origin.Publishes":     {1, 3, 10},
	"Origin.Bytes":         {1, 2000},
	"Origin.Unsent":        {1, 2000},
	"Origin.BatchItems":    {1, 3},
	"Origin.BatchBytes":    {1, 500},
	"Origin.RecentReturns": {1, 4},

	"Mirror.OfferMessages":      {1, 3},
	"Mirror.WalkMessages":       {1, 3},
	"Mirror.BatchBytes":         {1, 500},
	"Mirror.BatchMessages":      {1, 3},
	"Mirror.FrameBytes":         {500, 3000},
	"Mirror.AheadBytes":         {1, 2000},
	"Mirror.AheadBatches":       {1, 2},
	"Mirror.UnstoredBytes":      {1, 2000},
	"Mirror.StoreBytes":         {1, 2000},
	"Mirror.StoreBatches":       {1, 2},
	"Mirror.SmallTransferBytes": {1, 2000},
	"Mirror.LargeTransfers":     {1},
	"Mirror.RangesPerMessage":   {1, 2},
	"Mirror.OriginsPerMessage":  {1, 2},
	"Mirror.CountsPerMessage":   {1, 2},
	"Mirror.GatherBytes":        {1, 100},

	"Ring.Window":        {1, 2000, 20_000},
	"Ring.ControlWindow": {500, 5000},
	"Ring.Fragment":      {1000, 4000},
	"Ring.BatchMessages": {1, 3},
	"Ring.BatchBytes":    {1, 500},
}

// The causes for which a limit keeps its real size. The tests of its own package go beyond such a limit.
const (
	failsBeyond   = "beyond it, a link is reset or a copy fails, which the histories count as a defect"
	forgetsBeyond = "beyond it, a copy forgets something that the checks of a history require"
	unusedHere    = "the clients of these histories do not use what it limits"
	chosenApart   = "only the histories of workers reach it, and they choose its size themselves"
)

// realLimits are all other limits.
var realLimits = map[string]string{
	"Queue.FlushRetention": unusedHere, "Queue.NoteBytes": unusedHere, "Queue.Tombstones": unusedHere,
	"Queue.LookupKeys": unusedHere, "Queue.LookupRows": unusedHere, "Queue.LookupBytes": unusedHere,

	"Mirror.OutboxOperations": failsBeyond, "Mirror.Epochs": forgetsBeyond, "Mirror.LossOrigins": forgetsBeyond,
	"Mirror.RefusedRanges": forgetsBeyond, "Mirror.WantedRanges": forgetsBeyond, "Mirror.CountRecords": forgetsBeyond,
	"Mirror.CountBytes": forgetsBeyond, "Mirror.HeldRanges": forgetsBeyond, "Mirror.LackingRanges": forgetsBeyond,

	"Mirror.EarlyConfirms": chosenApart, "Mirror.EarlyConfirmBytes": chosenApart,

	"Ring.KeepAside": failsBeyond, "Ring.MaxMessage": failsBeyond, "Ring.MaxFrame": failsBeyond,
	"Ring.WaitingFrames": failsBeyond, "Ring.Views": failsBeyond,
}

func smallLimitNames() []string { return slices.Sorted(maps.Keys(smallLimits)) }

// chooseLimits makes so many limits small.
func chooseLimits(rng *rand.Rand, count int) map[string]int {
	names, chosen := smallLimitNames(), map[string]int{}
	for _, i := range rng.Perm(len(names))[:count] {
		chosen[names[i]] = oneOf(rng, smallLimits[names[i]]...)
	}
	if chosen["Queue.CallDelay"] > 0 { // calls wait only while deliveries take several Flushes
		chosen["Queue.FlushDeliveries"] = 1
	} else if chosen["Queue.BatchBytes"] > 0 { // these would end each batch sooner
		delete(chosen, "Queue.FlushDeliveries")
		delete(chosen, "Queue.BatchItems")
	}
	return chosen
}

// flowLimits returns the limits for the nodes of a history. The trace gets a line for each limit that is reached.
func flowLimits(values map[string]int) flowlimits.Limits {
	var limits flowlimits.Limits
	for name, value := range values {
		part, field, _ := strings.Cut(name, ".")
		reflect.ValueOf(&limits).Elem().FieldByName(part).FieldByName(field).SetInt(int64(value))
	}
	seen := new(sync.Map)
	limits.Queue.Reached = limitWatcher{"Queue", seen}.Reached
	limits.Origin.Reached = limitWatcher{"Origin", seen}.Reached
	limits.Mirror.Reached = limitWatcher{"Mirror", seen}.Reached
	limits.Ring.Watcher = limitWatcher{"Ring", seen}
	return limits
}

// limitReached is the text of a line of the trace whose subject is the name of a limit.
const limitReached = "the limit is reached"

// limitWatcher records the first time that each limit of one part of flowlimits.Limits is reached.
type limitWatcher struct {
	part string
	seen *sync.Map
}

// Reached implements gm.LimitWatcher.
func (w limitWatcher) Reached(field string) {
	if _, before := w.seen.LoadOrStore([2]string{w.part, field}, true); before {
		return
	}
	part := w.part
	if field == "PublishCount" || field == "PublishBytes" { // the master's window, which only the origin sees used up
		part = "Queue"
	}
	recording.add(trace.Note, fmt.Sprint(part, ".", field), limitReached)
}
