package engine

import (
	"sync"
	"testing"
	"time"
)

func TestNewEndpointKey(t *testing.T) {
	t.Parallel()
	key := func(line string) endpointKey { return newEndpointKey("r", []byte(line+" HTTP/1.1\r\nHost: a\r\n\r\n")) }
	for _, tt := range []struct {
		a, b string
		same bool
	}{
		{"GET /items/1", "GET /items/fe80-12", true},
		{"GET /items/1/edit", "GET /items/2/watch", false},
		{"GET /pods?limit=1", "GET /pods?limit=/a?b", true},
		{"GET /pods?limit=1", "GET /pods?limit=1&watch=true", false},
		{"GET /poll?now&7", "GET /poll?7", false},
		{"GET /a", "POST /a", false},
	} {
		if same := key(tt.a) == key(tt.b); same != tt.same {
			t.Errorf("%s and %s: same = %t, want %t", tt.a, tt.b, same, tt.same)
		}
	}
	if key("GET /") == newEndpointKey("other", []byte("GET / HTTP/1.1\r\n\r\n")) {
		t.Error("two routes share an endpoint")
	}
}

func TestHabit_followsMajority(t *testing.T) {
	t.Parallel()
	var h habit
	h.noteResponse(8*time.Second, 1)
	h.noteStayed()
	if h.slow() || h.lasting() {
		t.Errorf("one request has made the habit %+v", h)
	}
	for range 10 {
		h.noteResponse(time.Millisecond, 1)
	}
	if !h.prompt() {
		t.Errorf("one late response outweighs ten prompt ones: %+v", h)
	}
	for range 10 {
		h.noteLeft(2)
		h.noteResponse(time.Millisecond, 1)
	}
	if !h.prompt() {
		t.Errorf("a hung backend makes the endpoint look like a long poll: %+v", h)
	}
	for range 10 {
		h.noteLeft(1)
		h.noteResponse(time.Millisecond, 1)
	}
	if h.prompt() {
		t.Errorf("the endpoint is prompt although half of its clients wait in vain: %+v", h)
	}
}

func TestHabits_sharedSlot(t *testing.T) {
	t.Parallel()
	table := new(habits)
	put := func(key endpointKey, h habit) { table.update(key, func(habit) habit { return h }) }
	const page, other = endpointKey(1<<tagShift | 7), endpointKey(2<<tagShift | 7)
	want := habit{promptness: 8, staying: -2, longest: 300, leftBy: 200}
	put(page, want)
	if got := table.get(page); got != want {
		t.Fatalf("get = %+v, want %+v", got, want)
	}
	put(other, habit{promptness: 1})
	if !table.get(page).prompt() || table.get(other) != (habit{}) {
		t.Error("one request has displaced an endpoint that is in use")
	}
	for range 8 {
		put(other, habit{promptness: 1})
	}
	if table.get(other).promptness != 1 {
		t.Error("an unused endpoint keeps its slot")
	}
}

func TestHabits_concurrentUpdates(t *testing.T) {
	t.Parallel()
	table := new(habits)
	const poll = endpointKey(1<<tagShift | 7)
	respondLate := func(h habit) habit {
		h.noteResponse(6*time.Second, 1)
		return h
	}
	otherLoop := sync.OnceFunc(func() { table.update(poll, respondLate) })
	table.update(poll, func(h habit) habit {
		otherLoop()
		return respondLate(h)
	})
	if h := table.get(poll); !h.slow() {
		t.Errorf("one of two late responses is missing in %+v", h)
	}
}

func TestHabit_oneStall(t *testing.T) {
	t.Parallel()
	h := habit{promptness: maxPromptness}
	for range 100 {
		h.noteStall()
	}
	if !h.prompt() {
		t.Errorf("one stall has made the habit %+v", h)
	}
	h.noteResponse(8*time.Second, 1)
	h.noteResponse(8*time.Second, 1)
	h.noteStall()
	if !h.slow() {
		t.Errorf("the next requests were late too, but the habit is %+v", h)
	}
}
