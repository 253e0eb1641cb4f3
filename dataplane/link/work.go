package link

import (
	"context"
	"slices"
)

// This file counts the bytes of real traffic, for the failure detector. Clients that wait for a node whose links carry much traffic may
// just be behind a rate limit, so the detector does not declare that node down. Test traffic must not count, or the probes of a failing
// link would make that link look busy.

// CountAsProbes excludes the frames of the given kinds from PayloadBytes. Call it before Start.
func (t *Transport) CountAsProbes(kinds ...FrameKind) { t.probeKinds = kinds }

// PayloadBytes returns the bytes of real traffic on this node's links: Traffic in both directions, less the test traffic (probes), of which a
// failing link causes a lot. The number can fall while probes are in flight. It includes the bytes that this node relays for the detours of
// other nodes, since they use its bandwidth too.
func (t *Transport) PayloadBytes() int64 {
	sent, received := t.Traffic()
	return int64(sent+received) + t.relayedBytes.Load() - t.probeBytes.Load()
}

// trialAllowance is how many bytes at the beginning of a tunnel do not count as real traffic, because the tunnel may only be testing a
// route.
const trialAllowance = 16 * trialBytes

// relayMeter adds one direction of a tunnel to the PayloadBytes of the carrier, which is the node that relays a detour between two other nodes.
type relayMeter struct {
	t      *Transport
	passed int64
}

// Write implements io.Writer. Each byte counts twice, since the carrier both receives and sends it.
func (m *relayMeter) Write(b []byte) (int, error) {
	m.passed += int64(len(b))
	m.t.relayedBytes.Add(2 * min(max(m.passed-trialAllowance, 0), int64(len(b))))
	return len(b), nil
}

// countProbe records the bytes of a frame of one of the probeKinds, so that PayloadBytes leaves them out.
func (t *Transport) countProbe(kind FrameKind, parts ...[]byte) {
	if !slices.Contains(t.probeKinds, kind) {
		return
	}
	for _, part := range parts {
		t.probeBytes.Add(int64(len(part)))
	}
}

// countEcho records the bytes of an echo call and of its answer, so that PayloadBytes leaves them out.
func (t *Transport) countEcho(body []byte) { t.probeBytes.Add(2 * int64(len(body))) }

// answerEcho is the handler of callEcho.
func (t *Transport) answerEcho(_ context.Context, _ PeerID, body []byte) ([]byte, error) {
	t.countEcho(body)
	return body, nil
}
