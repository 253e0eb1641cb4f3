// Package policy implements RabbitMQ's policies: parsing and validating a definition with RabbitMQ's own error texts (Parse, Check),
// matching names (Matcher), choosing the policy that applies (Choose), merging it with an operator policy (Merge), and reading the result
// (Definition).
//
// It is pure: no clock, no I/O, no lock. Regular expressions backtrack, because users' ha policies use look-ahead such as ^(?!amq\.).*. A
// match therefore has a time limit, and may only be made before a command is proposed, never inside the state machine (design page
// metadata.md, State).
package policy
