// Package why explains the state of a queue in sentences, for rabbitmqctl why and the console: why each copy is where it is, why the queue
// grows or is slow, and what to do. It also says what happens if the master fails, and which of the queue's work fails.
package why
