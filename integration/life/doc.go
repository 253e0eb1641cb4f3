// Package life has one soak test, in which a cluster of real processes goes through the events of years. Run it with `make life-test`.
package life
