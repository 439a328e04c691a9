package manifest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// sectionVariables declares a document's variables. Only a document that has it gives ${NAME} a meaning.
const sectionVariables = "variables"

// The tags that stand for a value from outside the document.
const (
	tagFile = "!file"
	tagEnv  = "!env"
)

// maxFilled limits the bytes that variables and files add to one document.
const maxFilled = maxAliased

// Inputs supplies the values that a source refers to.
type Inputs struct {
	Getenv   func(name string) string
	ReadFile func(path string) (string, error) // path is as the document has it
}

// Errors lists the values that could not be filled in, each with its source and line.
type Errors []string

// Error implements error.
func (e Errors) Error() string { return strings.Join(e, "; ") }

// problem is a message about a line of a document.
type problem struct {
	line int
	text string
}

var (
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	// reference matches ${NAME}, its escaped form $${NAME}, and the shell's forms, such as ${NAME:-default}.
	reference = regexp.MustCompile(`\$?\$\{[A-Za-z_][^{}]*\}`)
)

// filling describes where the text of a scalar came from.
type filling struct {
	tag       string // tagFile or tagEnv, or "" for text with variables
	file      string // the path of the file, which may be a variable's default
	addsBrace bool   // a variable or the file contains a {
}

// filler replaces the variables and the files in one document. It works on the parsed nodes, so a value cannot add
// structure, and it visits each node once, so a value is never expanded again.
type filler struct {
	inputs   *Inputs               // nil if the reader may not use variables or files
	declared map[string]*yaml.Node // the default of each variable, or nil; the map is nil without a declaration
	filled   map[*yaml.Node]filling
	current  filling // of the scalar that is being filled in
	size     int

	errs, warnings []problem
}

// fill replaces the variables and the files in a document's root mapping, and removes the declaration.
func fill(root *yaml.Node, inputs *Inputs) *filler {
	f := &filler{inputs: inputs, filled: map[*yaml.Node]filling{}}
	var rest []*yaml.Node
	for i := 0; i+1 < len(root.Content); i += 2 {
		if root.Content[i].Value == sectionVariables {
			f.declare(root.Content[i], resolve(root.Content[i+1]))
		} else {
			rest = append(rest, root.Content[i], root.Content[i+1])
		}
	}
	root.Content = rest
	f.walk(root)
	return f
}

func (f *filler) fail(n *yaml.Node, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !slices.ContainsFunc(f.errs, func(p problem) bool { return p.text == text }) { // a variable can be used many times
		f.errs = append(f.errs, problem{n.Line, text})
	}
}

// declare reads a list of names, or a mapping of names to defaults.
func (f *filler) declare(key, n *yaml.Node) {
	const form = "variables must be a list of names, such as [DOMAIN, TOKEN], or a mapping of names to defaults, such as {DOMAIN: example.com}"
	if f.inputs == nil {
		f.fail(key, "only lbctl fills in variables; use `lbctl apply -f FILE`")
		return
	}
	if f.declared != nil {
		f.fail(key, "variables is defined twice in one document")
	}
	f.declared = map[string]*yaml.Node{}
	add := func(name, value *yaml.Node) {
		nested := value != nil && value.Kind != yaml.ScalarNode
		if nested || !variableName.MatchString(name.Value) {
			f.fail(name, form)
		}
		if _, twice := f.declared[name.Value]; twice {
			f.fail(name, "the variable %s is declared twice", name.Value)
		}
		if value != nil && value.ShortTag() == "!!null" {
			value = nil
		}
		f.declared[name.Value] = value
	}
	switch n.Kind {
	case yaml.SequenceNode:
		for _, name := range n.Content {
			add(name, nil)
		}
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			add(n.Content[i], resolve(n.Content[i+1]))
		}
	default: // as elsewhere, one value stands for a list
		add(n, nil)
	}
}

// walk fills in the scalars below n. An alias shares the result of its anchor.
func (f *filler) walk(n *yaml.Node) {
	for _, child := range n.Content {
		f.walk(child)
	}
	external := n.Tag == tagFile || n.Tag == tagEnv
	if !external && strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") && n.Tag != "!" {
		f.warnings = append(f.warnings, problem{n.Line, fmt.Sprintf("the tag %s is ignored; write !file PATH for the contents of a file, or !env NAME for a variable", n.Tag)})
	}
	usesVariables := f.declared != nil && reference.MatchString(n.Value)
	needsValue := external || usesVariables
	switch {
	case external && n.Kind != yaml.ScalarNode:
		f.fail(n, "%s must be followed by one name, such as !file sorry.html or !env TOKEN", n.Tag)
	case needsValue && n.Kind == yaml.ScalarNode && f.size <= maxFilled:
		f.current = filling{}
		text, err := f.valueOf(n, f.variable)
		if err != nil {
			f.fail(n, "%v", err)
			return
		}
		if external {
			f.current.tag = n.Tag
		}
		n.Tag = "!!str"
		n.Style = yaml.DoubleQuotedStyle
		n.Value = text
		f.filled[n] = f.current
	}
}

// valueOf returns the text that a scalar stands for. lookup returns the value of a variable.
func (f *filler) valueOf(n *yaml.Node, lookup func(name string) (string, error)) (string, error) {
	if f.inputs == nil {
		return "", fmt.Errorf("only lbctl fills in %s; use `lbctl apply -f FILE`, or write the value itself", n.Tag)
	}
	text, err := f.expand(n.Value, lookup)
	switch {
	case err != nil:
		return "", err
	case n.Tag == tagFile:
		f.current.file = text
		return f.counted(f.contents(text))
	case n.Tag == tagEnv:
		return f.counted(f.environment(text))
	}
	return text, nil
}

// expand replaces each ${NAME} in text.
func (f *filler) expand(text string, lookup func(name string) (string, error)) (_ string, err error) {
	if f.declared == nil {
		return text, nil
	}
	text = reference.ReplaceAllStringFunc(text, func(ref string) (value string) {
		if strings.HasPrefix(ref, "$$") {
			return ref[1:]
		}
		if err == nil {
			value, err = f.counted(lookup(ref[len("${") : len(ref)-1]))
		}
		return value
	})
	return text, err
}

// counted passes on a value unless the document has grown too much.
func (f *filler) counted(value string, err error) (string, error) {
	f.size += len(value)
	if strings.Contains(value, "{") {
		f.current.addsBrace = true
	}
	if err == nil && f.size > maxFilled {
		err = fmt.Errorf("variables and files add more than %d MiB; split the document and apply each part separately", maxFilled>>20)
	}
	return value, err
}

// variable returns the value of a declared variable from the environment, or else its default.
func (f *filler) variable(name string) (string, error) {
	fallback, declared := f.declared[name]
	switch {
	case !variableName.MatchString(name):
		return "", errors.New("a variable is written ${NAME}; put its default under variables, or write $${ for a literal ${")
	case !declared:
		return "", fmt.Errorf("the variable %s is not declared; add it to variables, or write $${%[1]s} for the literal text", name)
	}
	value, err := f.environment(name)
	if err == nil || fallback == nil {
		return value, err
	}
	if _, isFilled := f.filled[fallback]; isFilled {
		return fallback.Value, nil
	}
	return f.valueOf(fallback, func(inner string) (string, error) {
		return "", fmt.Errorf("the default of %s cannot use the variable %s; write both where they are needed", name, inner)
	})
}

// environment returns an environment variable. An empty one counts as missing, because CI systems pass on an unknown
// secret that way.
func (f *filler) environment(name string) (string, error) {
	if !variableName.MatchString(name) {
		return "", errors.New("!env must be followed by the name of a variable, such as !env TOKEN")
	}
	if value := f.inputs.Getenv(name); value != "" {
		return value, nil
	}
	return "", fmt.Errorf("the variable %s is not set, or is empty; set it in the environment of lbctl", name)
}

// contents returns the text of a file. A single line, such as a secret, loses its line ending.
func (f *filler) contents(path string) (string, error) {
	if path == "" {
		return "", errors.New("!file must be followed by a path, such as !file sorry.html")
	}
	text, err := f.inputs.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("!file %s: %w", path, err)
	}
	line := strings.TrimRight(text, "\r\n")
	switch {
	case line == "":
		return "", fmt.Errorf("!file %s: the file is empty", path)
	case !strings.Contains(line, "\n"):
		return line, nil
	}
	return text, nil
}
