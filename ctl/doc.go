// Package ctl groups the binary and everything that operators use: the command line, the HTTP API, the console, backups and migration. It
// may import dataplane and metadata.
//
// Each of its parts imports only the parts below it in this list:
//
//   - warren: the function main.
//   - command: the command line: rabbitmqctl and its companions, rabbitmqadmin, the start-up in containers, and local clusters.
//   - server: the process "warren server", which runs a broker and answers the tools' requests.
//   - management: the HTTP API of RabbitMQ's management plugin, and the console's login with OAuth 2.
//   - console: the web console.
//   - adopt: the migration of virtual hosts from a running RabbitMQ cluster.
//   - backup: backups, restores, and the standby at a second site.
//   - monitor: health checks, the doctor, the explanations of "why", Prometheus metrics and the stored history.
//   - definitions: the export and import of definitions files.
//   - admin: the protocol between the tools and a node, the lookup of nodes and cookies, and the formats of the tools' output.
package ctl
