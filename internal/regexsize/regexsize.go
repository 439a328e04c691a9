// Package regexsize estimates the size of compiled regular expressions.
package regexsize

import "regexp/syntax"

// Max is the number of instructions that the admin API accepts in a compiled regular expression. Matching blocks an event
// loop for a time proportional to this size times the input length. state.Apply does not enforce the limit, so stored
// expressions remain valid.
const Max = 3000

// Of estimates the number of instructions that re compiles to. It avoids compiling re, which could take over
// 100 MB of memory.
func Of(re *syntax.Regexp) int {
	size := 0
	for _, sub := range re.Sub {
		size += Of(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpConcat:
		return size
	case syntax.OpAlternate:
		return size + len(re.Sub) - 1
	case syntax.OpCapture:
		return size + 2
	case syntax.OpRepeat:
		if re.Max < 0 {
			return max(re.Min, 1)*size + 1
		}
		return re.Max*size + re.Max - re.Min
	}
	return size + 1
}
