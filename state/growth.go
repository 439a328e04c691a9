package state

// Objects is how many objects of all kinds there are.
func (v *View) Objects() (n int) {
	for _, t := range v.trees {
		n += t.Len()
	}
	return n
}

// Growth is how many objects a command would add, less those that it deletes, without applying it. Pools that come by
// themselves are not counted, and a backend that has to drain first counts as deleted.
func (v *View) Growth(c Command) (n int) {
	if c.Restore != nil {
		return c.Restore.count - v.Objects()
	}
	exists := make(map[ref]bool, len(c.Ops)) // as the operations so far leave it
	for _, op := range c.Ops {
		if op.Verb == VerbPatch {
			continue
		}
		at, is := ref{op.Kind, op.ID}, op.Verb != VerbDelete
		was, touched := exists[at]
		if !touched {
			was = v.Get(op.Kind, op.ID) != nil
		}
		if exists[at] = is; is && !was {
			n++
		} else if was && !is {
			n--
		}
	}
	return n
}
