package memory

const (
	// processCost is the memory of a node's process that has neither objects nor clients.
	processCost = 16 << 20
	// objectCost is the memory of a route that has had requests. Other objects need less.
	objectCost = 6 << 10
	// gapCost is what an object can leave unused in the heap for good, where the garbage of its creation has been.
	gapCost = 1 << 10
	// codeReserve is the part of a limit that is kept for the program's code and the mapped Raft log.
	codeReserve = 16 << 20
	// garbageShare is the inverse of the share of the clients' room that is kept for garbage.
	garbageShare = 16
	// Below smallLimit, a larger share is kept, because a burst of garbage does not shrink with the limit.
	smallLimit        = 160 << 20
	smallGarbageShare = 3
	// idleClientCost is the most that a client holds in the Go runtime while it has no data in flight.
	idleClientCost = 10 << 10
	// bufferShare is the inverse of the share that is added to the clients' buffers. They grow between two measurements,
	// and stay in memory for a while after they have been freed.
	bufferShare = 3
	// minRoom is the least memory that is meant for clients. Whatever else takes it counts as theirs, so that they are
	// refused before the process is killed.
	minRoom = 8 << 20
	// ampleRoom is enough memory for a few thousand clients. They may use it even if that exceeds Limits.High.
	ampleRoom = 32 << 20
)

// Measurement describes the memory of a node. The budget for clients and the check of a reload both follow from it.
type Measurement struct {
	Limits
	Load
	Runtime int64 // live heap, stacks and the runtime's overhead
	Unused  int64 // the gaps between the heap's objects, which cannot be returned to the OS
}

// Load is the part of a [Measurement] that the Go runtime does not know.
type Load struct {
	Objects int   // the size of the configuration
	Conns   int64 // the number of client connections
	Sockets int64 // the kernel's memory for the connections
	Old     int64 // the memory of old processes
}

// Used returns all memory that counts against the limit.
func (m Measurement) Used() int64 { return m.Runtime + m.gaps() + m.Sockets + m.Old }

// gaps returns the part of Unused that the configuration can have left. Clients reuse the gaps that clients leave.
func (m Measurement) gaps() int64 { return min(m.Unused, int64(m.Objects)*gapCost) }

// Config estimates the memory that the process would hold without clients.
func (m Measurement) Config() int64 {
	return min(m.Runtime, processCost+int64(m.Objects)*objectCost)
}

// Limit returns the limit that the node keeps to, or 0 if there is none. Being throttled harms clients less than being
// refused for memory that they do not use, so the limit exceeds High if that has no room for them.
func (m Measurement) Limit() int64 {
	if m.High == 0 {
		return m.Max
	}
	return min(m.Max, max(m.High, codeReserve+m.Config()+m.gaps()+m.Old+ampleRoom))
}

// fixed returns the memory that refusing clients cannot free.
func (m Measurement) fixed() int64 {
	return min(m.Config()+m.gaps()+m.Old, max(m.Limit()-codeReserve-minRoom, 0))
}

// Clients returns what the clients use, and their budget, which is what the configuration and old processes leave.
func (m Measurement) Clients() Usage {
	if m.Limit() == 0 {
		return Usage{}
	}
	room := max(m.Limit()-codeReserve-m.fixed(), minRoom)
	garbage := room / garbageShare
	if m.Limit() < smallLimit {
		garbage = room / smallGarbageShare
	}
	buffers := max(m.Runtime-m.Config()-m.Conns*idleClientCost, 0)
	return Usage{Used: m.Used() - m.fixed() + buffers/bufferShare, Budget: room - garbage}
}

// Budget returns the value of Used at which idle clients have used up their budget, or 0 if there is no limit.
func (m Measurement) Budget() int64 { return m.fixed() + m.Clients().Budget }

// runtimeLimit returns the soft limit for the Go runtime. The runtime exceeds it when it is short of CPU time, so it stays
// well below the limit, unless the live data needs more.
func (m Measurement) runtimeLimit() int64 {
	ample := Usable(m.Limit()) - m.Old - m.Sockets
	held := m.Runtime + m.gaps()
	least := held + max(held/garbageShare, minRoom) // with less, the runtime would collect without pause
	needed := min(held+m.Runtime/8+minRoom, max(m.Budget()-m.Old-m.Sockets, least))
	return max(ample, needed) >> 20 << 20
}

// MaxObjects returns the number of objects that fit in a memory limit, with room for clients.
func MaxObjects(limit int64) int64 { return Usable(limit) / objectCost }
