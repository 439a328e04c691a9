package document

import (
	"slices"
	"strings"
)

// Suggest returns the fields that an unknown key of the object at a JSON pointer may mean, as a file would state them.
// They contain all words of the key. If no field of the object does, it looks at the fields of those fields.
func (f *Forms) Suggest(pointer, key string) []string {
	own := f.Fields(pointer)
	if found := closest(key, own); len(found) > 0 {
		return found
	}
	var nested []string
	for _, outer := range own {
		for _, inner := range f.Fields(pointer + "/" + outer) {
			nested = append(nested, outer+": {"+inner+": …}")
		}
	}
	return closest(key, nested)
}

// closest returns the names that have all words of key, and the fewest others. A word also matches its plural.
func closest(key string, names []string) (found []string) {
	wanted := wordsOf(key)
	for _, name := range names {
		words := wordsOf(name)
		isMissing := func(word string) bool {
			return !slices.ContainsFunc(words, func(w string) bool { return w == word || w == word+"s" || w == word+"es" })
		}
		switch {
		case len(wanted) == 0, slices.ContainsFunc(wanted, isMissing):
		case len(found) == 0, len(words) < len(wordsOf(found[0])):
			found = []string{name}
		case len(words) == len(wordsOf(found[0])):
			found = append(found, name)
		}
	}
	return found
}

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r < 'a' || r > 'z' })
}
