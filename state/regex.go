package state

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// regex checks a regular expression.
func (c *checks) regex(pointer, re string) {
	if len(re) > maxPattern {
		c.add(pointer, "must be at most %d bytes long", maxPattern)
	} else if _, err := syntax.Parse(re, syntax.Perl); err != nil { // fails exactly when regexp.Compile does, at far less cost
		c.add(pointer, "is not a valid RE2 expression: %s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	} else if class := laterScript(re); class != "" {
		c.add(pointer, "cannot use the class %s; list its characters instead, as in [\\x{10300}-\\x{1032F}]", class)
	}
}

// escapePattern matches the escapes of a valid expression. Its group is the name of a Unicode class.
var escapePattern = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pP]\{\^?([^}]*)\}|\\.`)

// laterScript returns the first class in a valid expression that names one of the laterScripts, or "" if there is none.
func laterScript(re string) string {
	for _, m := range escapePattern.FindAllStringSubmatch(re, -1) {
		name := strings.NewReplacer("_", "", "-", "", " ", "").Replace(m[1])
		if name != "" && slices.Contains(strings.Fields(laterScripts), strings.ToLower(name)) {
			return m[0]
		}
	}
	return ""
}

// laterScripts lists the Unicode scripts that package regexp has only known since Go 1.27: the new ones, and those with
// several words. Nodes of earlier releases refuse a command that names one, so all nodes must.
const laterScripts = `
	anatolianhieroglyphs bassavah beriaerfe canadianaboriginal caucasianalbanian cyprominoan divesakuru egyptianhieroglyphs
	garay gunjalagondi gurungkhema hanifirohingya imperialaramaic inscriptionalpahlavi inscriptionalparthian kayahli
	khitansmallscript kiratrai lineara linearb masaramgondi meeteimayek mendekikakui meroiticcursive meroitichieroglyphs
	nagmundari newtailue nyiakengpuachuehmong olchiki olonal oldhungarian olditalic oldnortharabian oldpermic oldpersian
	oldsogdian oldsoutharabian oldturkic olduyghur pahawhhmong paucinhau phagspa psalterpahlavi sidetic signwriting
	sorasompeng sunuwar sylotinagri taile taitham taiviet taiyo todhri tolongsiki tulutigalari warangciti zanabazarsquare`
