// Package fakebroker is an AMQP 0-9-1 broker for tests. It serves one queue from memory, and on request loses confirmed messages, confirms
// messages twice or without having received them, refuses them, or delivers them twice. Tests use it to prove that a measurement notices
// such faults. Start at [Start] and [Faults].
package fakebroker
