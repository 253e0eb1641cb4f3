// Package upgrade opens the data of each release, and upgrades its clusters under load: `make upgrade-test`.
package upgrade
