package handover

// An Order tells the old processes to end some of their connections. The serving process carries out the same order.
type Order struct {
	// Text is the order, in a format that the caller defines. It is passed to [Config.Obey].
	Text []byte
	// Standing makes the order also reach the processes that are passed on later. It replaces the last standing order.
	Standing bool

	// Backend and StreamsOnly repeat the order for version 0.4.0 and earlier, which can only end the connections to a
	// backend. If Backend is empty, those versions receive nothing.
	Backend     string
	StreamsOnly bool
}

// streamsPrefix precedes the backend ID in message.CutOff if the old process must abort only its stream connections.
// Version 0.2.0 has no streams, and ignores such a message because no backend ID contains a slash. A separate field
// would block that version's message reader.
const streamsPrefix = "streams/"

// Send passes an order to the old processes.
func (p *Predecessor) Send(order Order) {
	if p == nil {
		return
	}
	p.sending.Lock()
	defer p.sending.Unlock()
	if order.Standing {
		p.standing = order.Text
	}
	concerned := func(o *oldProcess) bool { return order.Backend == "" || o.mayUse(order.Backend) }
	for _, o := range p.selectOld(concerned) {
		switch {
		case o.ObeysOrders:
			o.link.command(message{Order: order.Text})
		case order.Backend == "":
		case order.StreamsOnly:
			o.link.command(message{CutOff: streamsPrefix + order.Backend})
		default:
			o.link.command(message{CutOff: order.Backend})
		}
	}
}

// sendStanding passes the standing order to a process that has just been passed on.
func (p *Predecessor) sendStanding(o *oldProcess) {
	p.sending.Lock()
	defer p.sending.Unlock()
	if o.ObeysOrders && p.standing != nil {
		o.link.command(message{Order: p.standing})
	}
}
