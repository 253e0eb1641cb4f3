//go:build ci

package simulation

import (
	"slices"
	"testing"
)

// In these tests SEED=, SEEDS= and FAULTS= are those of TestHistories.

// TestFeatureHistories plays histories that have only one of the named routes, so that faults meet it often.
func TestFeatureHistories(t *testing.T) {
	for _, r := range slices.Concat(newer.Routes, bridged.Routes, spoken.Routes, linked.Routes) {
		if r.Name != "" {
			t.Run(r.Name, func(t *testing.T) { playSeeds(t, plot{kind: queuesKind, nodes: 3, faults: 6, only: r.Name}, 1) })
		}
	}
}

// TestErrandHistories plays an operator who sets up shovels and links, changes them, and removes them.
func TestErrandHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, nodes: 3, faults: 12, only: "single", errands: true}, 3)
}

// TestAlterationHistories plays an operator who alters a queue's arguments, type and durability while clients use the queue.
func TestAlterationHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, faults: 8, only: "single", altering: true}, 3)
}

// TestDeviceHistories plays devices with all three QoS, wills and retained messages under all faults.
func TestDeviceHistories(t *testing.T) {
	playSeeds(t, plot{kind: devicesKind, nodes: 3, faults: 8, only: importsRoute}, 3)
}

// TestAdoptionHistories moves a virtual host back and forth between two clusters, which both have faults.
func TestAdoptionHistories(t *testing.T) {
	playSeeds(t, plot{kind: adoptionKind, nodes: 3, faults: 6}, 2)
}

// TestRestoreOfMoreRandomClusters plays further seeds of TestRestoreOfRandomClusters.
func TestRestoreOfMoreRandomClusters(t *testing.T) {
	playSeeds(t, plot{kind: restoreKind}, 4)
}
