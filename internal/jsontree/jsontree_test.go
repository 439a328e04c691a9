package jsontree

import "testing"

func TestValue(t *testing.T) {
	parse := func(text string) Value { return Parse([]byte(text)) }
	const text = `{"n":9007199254740993,"a":{ "c" : null , "b" : 1 }}`
	v := parse(` { "n" : 9007199254740993, "\u0061" : { "c" : null , "b" : 1 } } `)
	patch := parse(`{"a":{"b":null},"n":null,"x":{"y":null}}`)
	for want, got := range map[string]Value{
		text:                              v.InOrder("n", "z"), // no method has changed it
		`{"a":{"c":null},"x":{"y":null}}`: v.Merge(patch),
		`{"a":{"b":null,"c":null},"n":null,"x":{"y":null}}`: v.Overlay(patch),
		`{"a":{"b":1}}`:                v.Without("n").WithoutNulls(),
		`{"a":{"b":1,"c":null,"d":2}}`: v.Only("a", "z").WithDefault(Of(2), "a", "c").WithDefault(Of(2), "a", "d"),
		`{"a":{"b":2},"n":null}`:       Difference(v, parse(`{"a":{"b":2,"c":null}}`)),
		`{}`:                           Difference(parse(`{"l":[ "\u0061" ]}`), parse(`{"l":["a"]}`)),
		``:                             v.With("a", Value{}).Get("a", "b"),
	} {
		if string(got.JSON()) != want {
			t.Errorf("got %s, want %s", got.JSON(), want)
		}
	}
	if c := v.Get("a", "c"); !c.Present() || c.Given() || !parse("[ ]").IsEmptyList() || parse("{").Present() {
		t.Error("null, an empty list or a syntax error is misread")
	}
}
