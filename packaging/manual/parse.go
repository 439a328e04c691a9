package main

import (
	"regexp"
	"strings"
)

// block is one element of a page. Exactly one field is set.
type block struct {
	heading  string
	text     string // a paragraph
	verbatim string // preformatted lines
	option   option
}

// option is a flag and its description.
type option struct{ name, arg, text string }

// help parses the output of `lbnode --help` and `lbagent --help`: paragraphs, headings that end with a colon, indented
// lines, and flags with their description on the next line.
func help(text string) []block {
	var out []block
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		switch {
		case strings.TrimSpace(line) == "":
		case strings.HasPrefix(line, "  --") && i+1 < len(lines):
			name, arg, _ := strings.Cut(strings.TrimSpace(line), " ")
			i++
			out = append(out, block{option: option{name, strings.TrimSpace(arg), strings.TrimSpace(lines[i])}})
		case strings.HasPrefix(line, "  "):
			out = append(out, block{verbatim: take(lines, &i, func(l string) bool { return strings.HasPrefix(l, "  ") })})
		case strings.HasPrefix(line, "Usage: "):
			out = append(out, block{heading: "USAGE"}, block{verbatim: "  " + strings.TrimPrefix(line, "Usage: ")})
		case strings.HasSuffix(line, ":") && !strings.Contains(line, " "):
			out = append(out, block{heading: strings.ToUpper(strings.TrimSuffix(line, ":"))})
		default:
			out = append(out, block{text: take(lines, &i, func(l string) bool { return l != "" && l[0] != ' ' })})
		}
	}
	return out
}

// markdown parses docs/lbctl.md, which contains only headings, paragraphs, code blocks and links to its own headings.
func markdown(text string) []block {
	text = regexp.MustCompile(`\[([^]\n]+)\]\(#[\w-]+\)`).ReplaceAllString(text, "$1")
	var out []block
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		switch {
		case line == "" || strings.HasPrefix(line, "<!--") || strings.HasPrefix(line, "# "):
		case strings.HasPrefix(line, "##"):
			out = append(out, block{heading: strings.TrimLeft(line, "# ")})
		case strings.HasPrefix(line, "```"):
			i++
			out = append(out, block{verbatim: take(lines, &i, func(l string) bool { return !strings.HasPrefix(l, "```") })})
			i++
		default:
			out = append(out, block{text: take(lines, &i, func(l string) bool { return l != "" && !strings.HasPrefix(l, "```") })})
		}
	}
	return out
}

// take joins the consecutive lines that satisfy ok, starting at index *i. It sets *i to the index of the last line
// taken.
func take(lines []string, i *int, ok func(string) bool) string {
	first := *i
	for *i < len(lines) && ok(lines[*i]) {
		*i++
	}
	text := strings.Join(lines[first:*i], "\n")
	*i--
	return text
}
