package exchange

// target is the destination of a binding: a queue or an exchange.
type target struct {
	name       string
	toExchange bool
}

// targets is a set of targets whose order depends only on the sequence of changes. It counts the bindings that lead to each target, because
// several with different arguments may.
type targets struct {
	list  []countedTarget
	index map[target]int // positions in list; built only once the list is long
}

// countedTarget is a target with the number of bindings that lead to it.
type countedTarget struct {
	target
	n int
}

// maxUnindexed is the longest list that is searched without an index.
const maxUnindexed = 16

func (t *targets) len() int { return len(t.list) }

// find returns the position of a target in the list, or -1.
func (t *targets) find(to target) int {
	if t.index != nil {
		if i, ok := t.index[to]; ok {
			return i
		}
		return -1
	}
	for i := range t.list {
		if t.list[i].target == to {
			return i
		}
	}
	return -1
}

// add counts one more binding to a target.
func (t *targets) add(to target) {
	if i := t.find(to); i >= 0 {
		t.list[i].n++
		return
	}
	t.list = append(t.list, countedTarget{to, 1})
	if t.index != nil {
		t.index[to] = len(t.list) - 1
	} else if len(t.list) > maxUnindexed {
		t.index = make(map[target]int, 2*len(t.list))
		for i := range t.list {
			t.index[t.list[i].target] = i
		}
	}
}

// remove counts one binding fewer, and drops the target with its last binding.
func (t *targets) remove(to target) {
	i := t.find(to)
	if i < 0 {
		return
	}
	t.list[i].n--
	if t.list[i].n > 0 {
		return
	}
	last := len(t.list) - 1
	moved := t.list[last]
	t.list[i] = moved
	t.list[last] = countedTarget{}
	t.list = t.list[:last]
	if t.index != nil {
		t.index[moved.target] = i
		delete(t.index, to)
	}
}
