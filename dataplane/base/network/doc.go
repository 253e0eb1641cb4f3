// Package network groups the utilities for sockets and listeners. No package here knows a protocol of Warren.
//
// Each of its parts imports only the parts below it in this list:
//
//   - connlimit: the limit on the connections to a public listener.
//   - webhost: the check of a web request's host name against DNS rebinding.
//   - certhint: advice on certificates that RabbitMQ accepts and Go refuses.
//   - receivebuffer: the limit on the memory in the kernel's receive buffers.
//   - socket: reads and writes of TCP connections that bypass Go's scheduler.
package network
