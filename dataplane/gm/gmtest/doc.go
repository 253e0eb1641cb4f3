// Package gmtest is a simulator that plays the ring core (package gm) through random histories, one event at a time, and checks the
// promises I1 to I7 of design/gm.md.
//
// Run plays one seed, which determines everything that happens. A history has two to eight nodes, and each node applies the views of the
// metadata with its own delay. Links keep their frames in order, lose the frames in flight when they break, and report a break to both ends
// late. Some links have room for only a few frames. Users broadcast, answer the messages that they are delivered, and persist slowly.
// Members crash (two at once, the closer while it closes, a joiner's predecessor, between any two outputs), are expelled while they are
// alive, join one after another, and rejoin under the same incarnation. At the end all faults are repaired, and the ring must come to rest.
//
// The checkers see what users see: deliveries and notifications. Only I6 and I7 also ask the core's accessors (Received, Stable, Stats).
//
//	world.go   nodes, links, connections
//	steps.go   the events
//	faults.go  crashes, breaks, views; the end of a history
//	check.go   users and checkers
//
// # Running it
//
//	go test ./dataplane/gm/gmtest                                      2,500 seeds
//	SEEDS=50000 go test -run TestSimulation -v ./dataplane/gm/gmtest   as many as you like
//	SEED=123 FULL=1 go test -run TestSimulation -v ./dataplane/gm/gmtest   one seed with its whole trace
//
// A failing seed prints the end of its trace by itself. With -tags warren_invariants (or -race) the core checks its own state after every
// input, too.
//
// # Proof that it can fail
//
// The table lists each rule that can be broken on purpose (internal/mutation), the first seed that detects the break, and the invariant
// that is violated. "rest" is a history that does not come to rest, and "frame" a frame that is refused as malformed. TestMutations proves
// every line. A change of the core or of the histories gives the seeds another meaning; TestFindMutations (go test -tags soak -v) then
// prints the table anew.
//
//	ProgressAlone      R3 without the minimum over the chain         2  I4
//	KeepWatermarks     R3 watermarks outlive their view             12  I4
//	PersistedByOthers  R4 the sender's own disk does not count       4  I4
//	AcceptAnybody      R5 data is taken from anybody                11  rest
//	ResumeUnordered    R7 the log goes out sender by sender         11  I3
//	OpenOlderStart     R7 a Start for an older Resume opens          5  rest
//	FreshAnswers       R7 a fresh member answers Resume             48  I5
//	KeepStarted        R7 a new predecessor's link is started        5  rest
//	CloseWithoutToken  R8 closing without the token                 12  I6
//	CloseMinOnly       R8 the token tested by min only              73  I5
//	OldToken           R8 tokens outlive their view             script  TestScriptOldToken
//	ForgetAtOnce       R8 a closed sender is forgotten at once       2  I6
//	NoRaise            R9 a later Start raises no baseline         636  rest
//	IgnoreCredit       R10 data goes out without credit             12  I7
//	StableOvertakes    R10 Stable passes data without credit    script  TestScriptBlockedJoiner
//	KeepPartial        R11 half a message outlives its link         11  frame
//
// TestScriptRegainedPredecessor and TestScriptOldToken also detect KeepStarted and OldToken. They are the scripts (a) and (b) of
// design/gm.md.
package gmtest
