package simulation

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// fates note what becomes of the messages of devices.
type fates struct {
	mu       sync.Mutex
	messages map[string]*fate
	newest   int          // retained message that was acknowledged
	doubtful map[int]bool // retained messages without an answer, which may take effect at any later time
	// owed are the messages that the present round of a client still lacks, by that client.
	owed map[string]map[string]bool
}

type fate struct {
	qos          byte
	acknowledged bool
	arrivals     [3]int // by the QoS of the subscriber
}

func (l *fates) sent(body string, qos byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.messages == nil {
		l.messages = map[string]*fate{}
	}
	l.messages[body] = &fate{qos: qos}
}

func (l *fates) acknowledged(body string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages[body].acknowledged = true
}

func (l *fates) arrived(subscriber byte, body string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages[body].arrivals[subscriber]++ // a body that nobody has sent ends the history with a panic
}

// arrivedClean is arrived for the subscriber whose session ends with its connection, which has got those messages so far.
func (l *fates) arrivedClean(body string, got map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.messages[body]; !nextSession.allows(m.qos == 2 && m.arrivals[0] > 0 && !got[body]) {
		m.arrivals[0]++
	}
	got[body] = true
}

func (l *fates) retaining(number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.doubtful == nil {
		l.doubtful = map[int]bool{}
	}
	l.doubtful[number] = true
}

func (l *fates) retained(number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest = number
	delete(l.doubtful, number)
}

func (l *fates) newestRetained() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest
}

func (l *fates) isStale(number, newest int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return number < newest && !lateRetained.allows(l.doubtful[number])
}

func (l *fates) owe(client, message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.owed == nil {
		l.owed = map[string]map[string]bool{}
	}
	if l.owed[client] == nil {
		l.owed[client] = map[string]bool{}
	}
	l.owed[client][message] = true
}

func (l *fates) paid(client, message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.owed[client], message)
}

func (l *fates) isOwed(client string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.owed[client]) > 0
}

func (l *fates) forget(client string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.owed, client)
}

// judge names the acknowledged messages that a persistent session or a round lacks, and those that have come too often.
func (l *fates) judge() (missing, doubled []string, acknowledged int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, body := range slices.Sorted(maps.Keys(l.messages)) {
		m := l.messages[body]
		if m.acknowledged {
			acknowledged++
		}
		if m.acknowledged && min(m.arrivals[1], m.arrivals[2]) == 0 {
			missing = append(missing, fmt.Sprintf("%s was acknowledged, and the subscribers got it %v times", body, m.arrivals))
		}
		if m.qos == 2 && m.arrivals[2] > 1 || m.qos != 1 && m.arrivals[0] > 1 {
			doubled = append(doubled, fmt.Sprintf("%s has QoS %d, and the subscribers got it %v times", body, m.qos, m.arrivals))
		}
	}
	for _, client := range slices.Sorted(maps.Keys(l.owed)) {
		for _, message := range slices.Sorted(maps.Keys(l.owed[client])) {
			missing = append(missing, fmt.Sprintf("%s was acknowledged, and %s has not got it", message, client))
		}
	}
	return missing, doubled, acknowledged
}
