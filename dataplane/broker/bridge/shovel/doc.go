// Package shovel runs shovels: those of the runtime parameters whose runner this node is (state.Parameter), and those of its configuration
// file. Package bridge moves the messages.
package shovel
