// Package harness has the clients, loads and checks that the tests of real processes share. Package cluster starts those processes.
package harness
