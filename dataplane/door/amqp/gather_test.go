package amqp

import (
	"testing"
)

func TestGathering(t *testing.T) {
	type run struct {
		commands, depth int
		pause           bool // after them
	}
	for name, runs := range map[string][]run{
		"a stream":                 {{gatherAfter - 1, 1000, false}, {1, 1000, true}, {40, 1000, true}, {minGathered, 1000, true}},
		"a small window":           {{1000, gatherDepth - 1, false}},
		"something is waited for":  {{gatherAfter, 1000, true}, {40, 1000, true}, {1, 0, false}, {40, 1000, false}},
		"the stream ends":          {{gatherAfter, 1000, true}, {minGathered - 1, 1000, false}, {minGathered, 1000, false}},
		"the pause fills a window": {{gatherAfter, 200, true}, {101, 200, false}},
	} {
		var g readCoalescer
		for i, r := range runs {
			for range r.commands {
				g.countCommand(r.depth)
			}
			if got := g.shouldPause(); got != r.pause {
				t.Errorf("%s, run %d: pause %v, want %v", name, i, got, r.pause)
			}
		}
	}
}
