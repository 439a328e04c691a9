// Package overload decides in which order a queue serves its clients while they arrive faster than it can serve them.
//
// Serving the oldest client first is fair, and gets a rush through with the shortest waits. Under lasting overload it
// collapses: each client's turn comes just before it gives up, so all of the work is wasted. Rejecting clients early
// prevents that, but a queue cannot know in advance whether an overload will last, or how long its clients will wait.
//
// A queue therefore keeps each client for [MaxWait]. While many of its clients give up, it serves the newest first,
// because they have time left to use the result. The others keep their places, and get their turn when the rush ends.
//
// If keeping a client costs a part of the scarce resource, a queue can also ask whether it is [Order.Full]. That happens
// only while most of its clients are lost anyway.
package overload

import "time"

// MaxWait is the time for which a queue keeps a client. Browsers wait for about as long.
const MaxWait = 30 * time.Second

const (
	// period is the shortest time over which losses are compared with starts.
	period = time.Second
	// A queue is failing if it loses more than one client for every startsPerLoss that it starts to serve. Fewer losses
	// may be health probes and scanners.
	startsPerLoss = 4
	// A period lasts until it has minLost losses or minStarted starts, so that a slow queue is not judged by chance.
	minLost    = 10
	minStarted = minLost * startsPerLoss
	// hold is the time for which the newest client goes first after a failing period. Clients that vanish silently are
	// noticed only by serving them, which wastes about one period each time.
	hold = 15 * time.Second
)

// Order tracks whether a queue should serve its newest client first. The zero value is ready to use. It is not safe for
// concurrent use.
type Order struct {
	since         time.Time // start of the current period
	started, lost int       // clients in the current period
	lostAt        time.Time // the last loss in the current period
	until         time.Time // when the oldest client goes first again
	// While the queue is swamped, room is the number of clients that it may still accept. Each start adds one.
	swamped bool
	room    int
}

// NewestFirst reports whether the queue should serve its newest client instead of its oldest.
func (o *Order) NewestFirst(now time.Time) bool { return now.Before(o.until) }

// Full reports whether the queue should reject a new client, because it has lost three fifths of its clients in the last
// period and has enough new ones to stay busy. Call it once per client, and call Lost if it returns true.
func (o *Order) Full(now time.Time) bool {
	if !o.swamped || now.Sub(o.since) > 2*period {
		return false
	}
	if o.room == 0 {
		return true
	}
	o.room--
	return false
}

// Started counts a client whose work begins.
func (o *Order) Started(now time.Time) {
	o.started++
	o.room++
	o.judge(now)
}

// Lost counts a client that had to wait and got no result, because it gave up or the queue rejected it. The client may
// also have been counted by Started.
func (o *Order) Lost(now time.Time) {
	o.lost++
	o.lostAt = now
	o.judge(now)
}

// judge ends the current period if it is long enough and has enough clients.
func (o *Order) judge(now time.Time) {
	enough := o.lost >= minLost || o.started >= minStarted
	if !enough || now.Sub(o.since) < period {
		return
	}
	if o.lost*startsPerLoss > o.started {
		o.until = o.lostAt.Add(hold) // in an idle queue, a period ends long after its losses
	}
	*o = Order{
		since:   now,
		until:   o.until,
		swamped: 2*o.lost > 3*o.started && now.Sub(o.lostAt) < period,
		room:    o.started/8 + 2, // a reserve for the pauses between arrivals
	}
}
