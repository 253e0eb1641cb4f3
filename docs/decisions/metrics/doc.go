// Package metrics measures the registry of github.com/prometheus/client_golang against package ctl/monitor/metrics; docs/decisions/0005-metrics.md has
// the figures and what was decided. It is a module of its own, so that Warren does not depend on the library.
//
//	go test -run '^$' -bench . -benchtime 2x -count 5
package metrics
