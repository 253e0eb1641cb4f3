// Package traffic counts publishes, deliveries and acknowledgements, and computes their rates.
package traffic
