// Package rights decides what a user who has logged in may do. [Principal.Check] is the only place that reads permissions: AMQP channels,
// the HTTP API (and so the console), imports, and the definitions of shovels and federation upstreams all ask it. [Principal.Has] does the
// same for tags. Package accounts finds out who the user is.
package rights
