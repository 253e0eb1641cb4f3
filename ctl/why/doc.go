// Package why explains a queue's copies in sentences: why each is where it is, what happens if the master fails, and what cures what is
// wrong. It also says why a queue grows, why its confirms are slow, and which of its work fails.
// rabbitmqctl prints them, and the console shows them.
package why
