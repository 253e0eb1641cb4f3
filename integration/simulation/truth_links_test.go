package simulation

func (c *Cluster) cutBetween(a, b *Node) (mend func()) {
	return c.cut(func(from, to string) bool { return a.touches(from, to) && b.touches(from, to) })
}
