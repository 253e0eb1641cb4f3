package state

import (
	"slices"
	"testing"
)

func TestExpiredQueuesAreBoundedAndSurviveASnapshot(t *testing.T) {
	s := New()
	s.noteExpired(&Queue{ID: 1, Durable: true})
	if len(s.ExpiredQueues()) > 0 {
		t.Error("a queue is remembered that an older node does not remember")
	}
	s.features = []string{FeatureRelease4}
	for id := range uint64(MaxExpired + 5) {
		s.noteExpired(&Queue{ID: id, Durable: true, Status: QueueRunning})
	}
	image, want := s.Image(), slices.Clone(s.ExpiredQueues())
	s.noteExpired(&Queue{ID: 1, Durable: true, Status: QueueRunning})
	data, err := image.Encode()
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := Load(data)
	if err != nil || len(want) != MaxExpired || want[0] != 5 || !slices.Equal(loaded.ExpiredQueues(), want) {
		t.Errorf("%d queues are remembered, from %d on: %v", len(want), want[0], err)
	}
}
