// Package test takes Warren through its life under a real control plane and kubelet, while a ledger of confirmed messages
// is kept. The script with-cluster provides the Kubernetes: make kubernetes-test.
package test
