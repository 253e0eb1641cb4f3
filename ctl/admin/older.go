package admin

// Unsupported says whether a request has failed because the node's release does not know it.
func Unsupported(err error) bool { return CodeOf(err) == CodeUnsupported }
