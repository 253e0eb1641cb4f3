package mastership

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func TestSilence(t *testing.T) {
	for name, c := range map[string]struct {
		witnessTrip time.Duration // 0: the witness does not answer
		witnessHears,
		sendsBytes bool
		delayed, want time.Duration // want: from when b counts as silent; 0: not within a second
	}{
		"silent for both":             {witnessTrip: ms, want: 140 * ms},
		"the witness hears it":        {witnessTrip: ms, witnessHears: true},
		"the witness is silent, too":  {},
		"its echoes wait behind data": {witnessTrip: ms, sendsBytes: true},
		"a loaded cluster":            {witnessTrip: ms, delayed: 50 * ms, want: 400 * ms},
		"a slow witness":              {witnessTrip: 200 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			var p PeerMonitor
			const began = time.Minute
			p.RecordDelay(began, c.delayed)
			got := time.Duration(0)
			for now := began; got == 0 && now < began+time.Second; now += ProbeInterval {
				if c.sendsBytes {
					p.RecordReceived("b", uint64(now))
				}
				p.Probe(now, "b", ProbeInterval)
				silence := now - began
				if c.witnessHears {
					silence = 0
				}
				if c.witnessTrip > 0 {
					p.RecordEcho(now, "c", Echo{Sent: now - c.witnessTrip, Silences: map[string]time.Duration{"b": silence}})
				}
				if p.IsSilent(now, "b", []string{"c"}) {
					got = now - began
				}
			}
			if got != c.want {
				t.Errorf("silent after %s, want %s", got, c.want)
			}
		})
	}
}

// A master that was suspended itself has probed nobody meanwhile.
func TestOwnPauseIsNoSilence(t *testing.T) {
	var p PeerMonitor
	p.Probe(time.Minute, "b", ProbeInterval)
	p.Probe(time.Minute+time.Second, "b", ProbeInterval)
	if got := p.Silence(time.Minute+time.Second, "b"); got != 0 {
		t.Errorf("silence of %s, want none", got)
	}
}

func TestSlowDisk(t *testing.T) {
	type disk struct {
		commit time.Duration
		bytes  uint64
	}
	fast, slow := disk{ms, 1000}, disk{10 * ms, 1000}
	for name, c := range map[string]struct {
		master, b, peer disk
		load            Load
		want            Cause
	}{
		"ten times slower":         {fast, slow, fast, Load{11 * ms, true}, CauseDisk},
		"three times slower":       {fast, disk{3 * ms, 1000}, fast, Load{4 * ms, true}, ""},
		"all are slow":             {slow, slow, slow, Load{11 * ms, true}, ""},
		"the master is as slow":    {slow, slow, fast, Load{11 * ms, true}, ""},
		"it has more to write":     {fast, disk{10 * ms, 9000}, fast, Load{11 * ms, true}, ""},
		"the queue needs no disk":  {fast, slow, fast, Load{11 * ms, false}, ""},
		"the ring waits elsewhere": {fast, slow, fast, Load{100 * ms, true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var p PeerMonitor
			for i := range uint64(samplesNeeded + 1) {
				now := time.Minute + time.Duration(i)*samplePeriod
				work := func(d disk) DiskStats {
					return DiskStats{Commits: i, Bytes: i * d.bytes, Time: time.Duration(i) * d.commit}
				}
				p.RecordDiskWork(now, "a", work(c.master))
				p.RecordEcho(now, "b", Echo{Sent: now, Disk: work(c.b)})
				p.RecordEcho(now, "c", Echo{Sent: now, Disk: work(c.peer)})
				got, _ := p.SlowCause(now, Comparison{Node: "b", DiskPeers: []string{"a", "c"}, LinkPeers: []string{"c"}, Load: c.load})
				if i < samplesNeeded && got != "" || i == samplesNeeded && got != c.want {
					t.Fatalf("after %d samples: %q, want %q after %d", i, got, c.want, samplesNeeded)
				}
			}
		})
	}
}

// The probes of b wait behind what it receives. A large message reaches its peer c first, and b afterwards.
func TestSlowLink(t *testing.T) {
	const fast, slow = 25 << 20, 1 << 20 // bytes in each period
	for name, c := range map[string]struct {
		peerBefore, peer, b uint64
		want                Cause
	}{
		"a large message on links that are all slow": {peerBefore: slow, b: slow},
		"a large message that the peer got faster":   {peerBefore: fast, b: slow, want: CauseLink},
		"both receive the same":                      {peerBefore: slow, peer: slow, b: slow, want: CauseLink},
		"an older version does not say":              {want: CauseLink},
	} {
		t.Run(name, func(t *testing.T) {
			var p PeerMonitor
			var got Cause
			var toPeer, toB uint64
			for i := 0; i < 4*samplesNeeded && got == ""; i++ {
				now, trip := time.Minute+time.Duration(i)*samplePeriod, ms
				if i < samplesNeeded {
					toPeer += c.peerBefore
				} else {
					toPeer, toB, trip = toPeer+c.peer, toB+c.b, 100*ms
				}
				p.RecordEcho(now, "c", Echo{Sent: now - ms, Received: toPeer})
				p.RecordEcho(now, "b", Echo{Sent: now - trip, Received: toB})
				p.RecordEcho(now, "c", Echo{Sent: now, Padding: maxPadding, Transfer: ms})
				p.RecordEcho(now, "b", Echo{Sent: now, Padding: maxPadding, Transfer: trip})
				got, _ = p.SlowCause(now, Comparison{Node: "b", LinkPeers: []string{"c"}, Load: Load{Wait: 100 * ms}})
			}
			if got != c.want {
				t.Errorf("b is left out because %q, want %q", got, c.want)
			}
		})
	}
}
