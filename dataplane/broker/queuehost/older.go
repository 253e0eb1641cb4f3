package queuehost

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"warren/dataplane/info"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// legacyFigures answers callFigures, which older nodes know in place of callQueues.
type legacyFigures struct {
	Queue           uint64        `msgpack:"q"`
	Known           bool          `msgpack:"k"`
	Ready           uint64        `msgpack:"r"`
	Unacknowledged  uint64        `msgpack:"u"`
	Persistent      uint64        `msgpack:"p"`
	Consumers       uint64        `msgpack:"c"`
	Bytes           uint64        `msgpack:"b"`
	BytesUnacked    uint64        `msgpack:"bu"`
	BytesPersistent uint64        `msgpack:"bp"`
	MessagesRAM     uint64        `msgpack:"mr"`
	BytesRAM        uint64        `msgpack:"br"`
	Memory          uint64        `msgpack:"m"`
	SoleNode        string        `msgpack:"an"`
	SoleIncarnation uint64        `msgpack:"ai"`
	SoleConsumer    uint64        `msgpack:"ac"`
	Lost            uint64        `msgpack:"l"`
	LostMore        bool          `msgpack:"lm"`
	ExclusiveTag    string        `msgpack:"et"`
	Syncing         bool          `msgpack:"s"`
	SyncDone        uint64        `msgpack:"sd"`
	SyncToGo        uint64        `msgpack:"st"`
	SyncBytes       uint64        `msgpack:"sb"`
	SyncBytesToGo   uint64        `msgpack:"sg"`
	SyncRate        float64       `msgpack:"sr"`
	SyncTimeToGo    time.Duration `msgpack:"se"`
}

// now converts the figures of an older node to today's form.
func (f legacyFigures) now() info.Figures {
	return info.Figures{
		ID: f.Queue, Known: f.Known, Messages: f.Ready + f.Unacknowledged, MessagesReady: f.Ready, MessagesUnacknowledged: f.Unacknowledged,
		MessagesPersistent: f.Persistent, MessagesRAM: f.MessagesRAM, MessageBytes: f.Bytes,
		MessageBytesReady: f.Bytes - min(f.Bytes, f.BytesUnacked), MessageBytesUnacknowledged: f.BytesUnacked,
		MessageBytesPersistent: f.BytesPersistent, MessageBytesRAM: f.BytesRAM, Memory: f.Memory, Consumers: f.Consumers,
		ExclusiveConsumerTag: f.ExclusiveTag, Active: info.ConsumerID{Node: f.SoleNode, Incarnation: f.SoleIncarnation, Number: f.SoleConsumer},
		Lost: f.Lost, LostMore: f.LostMore, Syncing: f.Syncing, SyncMessages: f.SyncDone, SyncToGo: f.SyncToGo, SyncBytes: f.SyncBytes,
		SyncBytesToGo: f.SyncBytesToGo, SyncRate: f.SyncRate, SyncTimeToGo: f.SyncTimeToGo.Seconds(),
	}
}

// toLegacy converts figures to the form that an older node understands.
func toLegacy(f info.Figures) legacyFigures {
	return legacyFigures{
		Queue: f.ID, Known: f.Known, Ready: f.MessagesReady, Unacknowledged: f.MessagesUnacknowledged, Persistent: f.MessagesPersistent,
		Consumers: f.Consumers, Bytes: f.MessageBytes, BytesUnacked: f.MessageBytesUnacknowledged, BytesPersistent: f.MessageBytesPersistent,
		MessagesRAM: f.MessagesRAM, BytesRAM: f.MessageBytesRAM, Memory: f.Memory, SoleNode: f.Active.Node,
		SoleIncarnation: f.Active.Incarnation, SoleConsumer: f.Active.Number, Lost: f.Lost, LostMore: f.LostMore,
		ExclusiveTag: f.ExclusiveConsumerTag, Syncing: f.Syncing, SyncDone: f.SyncMessages, SyncToGo: f.SyncToGo, SyncBytes: f.SyncBytes,
		SyncBytesToGo: f.SyncBytesToGo, SyncRate: f.SyncRate, SyncTimeToGo: time.Duration(f.SyncTimeToGo * float64(time.Second)),
	}
}

func (r Remote) legacyFigures(ctx context.Context, node string, queues []uint64) (f []info.Figures, err error) {
	var legacy []legacyFigures
	err = r.ask(ctx, node, callFigures, queues, &legacy)
	for _, l := range legacy {
		f = append(f, l.now())
	}
	return f, err
}

func (s Server) legacyFigures(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	ids, err := questionedQueues(body)
	if err != nil {
		return nil, err
	}
	var out []legacyFigures
	for _, f := range figures(ctx, s.Host(), ids) {
		out = append(out, toLegacy(f))
	}
	return link.Marshal(out)
}

// offerSingly is for a master that does not know callOffers. An offer that fails is repeated later.
func (h *Host) offerSingly(ctx context.Context, master string, ids []uint64) {
	var calls sync.WaitGroup
	for _, id := range ids {
		calls.Go(func() { _, _ = h.cfg.Peers.Call(ctx, master, callOffer, binary.AppendUvarint(nil, id)) })
	}
	calls.Wait()
}

// limit tells the process how large a message may be for a node whose older version takes no large ones.
func (c *queueCopy) limit(node protocol.NodeID) {
	if info, ok := c.host.cfg.Peers.Peer(node.Name); ok && info.Limited() {
		c.process.Largest(node, info.LargestMessage())
	}
}

// canBatch says whether every node knows state.Batch and the frames of probes.
func (h *Host) canBatch() bool {
	if !h.batches.Load() {
		h.batches.Store(h.enabled(state.FeatureBatches))
	}
	return h.batches.Load()
}

// enabled reports whether a feature flag is enabled in the metadata.
func (h *Host) enabled(feature string) (enabled bool) {
	h.cfg.Metadata.View(func(s *state.State) { enabled = s.FeatureEnabled(feature) })
	return enabled
}

// KnowsRelease4 reports whether state.FeatureRelease4 is enabled. It may be called by the reader of a link.
func (h *Host) KnowsRelease4() bool {
	if !h.release4.Load() {
		h.release4.Store(h.enabled(state.FeatureRelease4))
	}
	return h.release4.Load()
}

// KnowsRelease7 reports whether state.FeatureRelease7 is enabled. It does not wait.
func (h *Host) KnowsRelease7() bool { return h.release7.Load() }
