package link

import (
	"context"
	"slices"
)

// CountAsProbes has the frames of some kinds left out of Work. It is called before Start.
func (t *Transport) CountAsProbes(kinds ...FrameKind) { t.probeKinds = kinds }

// Work is Traffic in both directions without the probes, of which a failing link draws many. It can fall while probes are under way.
func (t *Transport) Work() int64 {
	sent, received := t.Traffic()
	return int64(sent+received) - t.probed.Load()
}

func (t *Transport) countProbe(kind FrameKind, parts ...[]byte) {
	if !slices.Contains(t.probeKinds, kind) {
		return
	}
	for _, part := range parts {
		t.probed.Add(int64(len(part)))
	}
}

// countEcho counts a call of callEcho and its answer.
func (t *Transport) countEcho(body []byte) { t.probed.Add(2 * int64(len(body))) }

func (t *Transport) answerEcho(_ context.Context, _ PeerID, body []byte) ([]byte, error) {
	t.countEcho(body)
	return body, nil
}
