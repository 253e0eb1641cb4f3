// Package fakebroker is an AMQP 0-9-1 broker for tests. It serves one queue from memory, and on request loses confirmed messages,
// confirms messages twice or without having received them, refuses, or delivers twice. Tests prove with it that a measurement notices.
// Start at [Start] and [Faults].
package fakebroker
