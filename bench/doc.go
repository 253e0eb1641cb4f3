// Package bench groups the benchmarks, which measure Warren and RabbitMQ through real connections (docs/benchmarks/README.md). Only tests
// import it.
//
// Each of its parts imports only the parts below it in this list:
//
//   - warren-bench: the command that runs the measurements.
//   - slow-volume: the command that mounts a file system as slow as a rented volume.
//   - report: the results as tables, JSON and charts.
//   - measure: the measurements of throughput, latency, failover and synchronisation.
//   - peer: the control of the clusters that are measured.
//   - load: publishers and consumers, and the ledger that finds lost messages.
//   - proc: the processor time and memory of processes.
package bench
