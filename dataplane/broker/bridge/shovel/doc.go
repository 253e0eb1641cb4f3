// Package shovel runs shovels: those of the runtime parameters whose runner this node is (state.Parameter), and those of its configuration
// file. Package bridge moves the messages.
//
// Terms:
//   - A shovel moves messages from a source to a destination, either of which may be on another broker.
//   - A dynamic shovel is defined by a runtime parameter, and the metadata assign it to one node, its runner. The parameter's term
//     identifies that assignment. A static shovel is defined in a node's configuration file, and runs on that node.
//   - A buffer is the queue that a shovel declares at its source in order to read from an exchange. The buffer's name includes the site
//     ([bridge.Site]). To retire a buffer is to move its remaining messages and delete it.
//   - WholeQueue stands for src-delete-after = queue-length: the shovel ends after as many messages as its queue held at the start.
//   - A position says how far a shovel has got. An [OffsetStore] holds the position of a static shovel.
package shovel
