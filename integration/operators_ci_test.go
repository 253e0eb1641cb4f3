//go:build ci

package integration

import (
	"testing"

	"warren/integration/cluster"
)

// TestOperators checks on one cluster that what operators set is enforced, also by other nodes than the one that was told.
func TestOperators(t *testing.T) {
	c := cluster.Start(t, 3)
	t.Run("permissions", func(t *testing.T) { permissionsRefuse(t, c) })
	t.Run("limits", func(t *testing.T) { limitsRefuse(t, c) })
	t.Run("ring", func(t *testing.T) { ringIsExplained(t, c) })
	t.Run("clients", func(t *testing.T) { clientsAreListedAndClosed(t, c) })
	t.Run("HTTP API", func(t *testing.T) { httpAPIWorks(t, c) })
	t.Run("Terraform", func(t *testing.T) { terraformWorks(t, c) })
	t.Run("Bad input", func(t *testing.T) { refusesBadInput(t, c) })
	t.Run("definitions", func(t *testing.T) { definitionsComeBack(t, c) })
}
