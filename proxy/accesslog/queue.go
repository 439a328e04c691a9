package accesslog

import "sync"

const (
	// blockSize is the capacity of a block, and so the usual limit of one write.
	blockSize = 64 << 10
	// The queue has room for about 2,000 ordinary lines per core, and for minQueueLines of any length.
	queueBytesPerCore = 1 << 20
	minQueueLines     = 4096
)

// block holds whole lines.
type block struct {
	text  []byte
	lines uint64
}

// queue holds the lines that wait for the writer. It is safe for concurrent use. All event loops share its lock, so they
// only copy a finished line while they hold it.
type queue struct {
	limit int           // of size
	ready chan struct{} // receives a value when the queue ceases to be empty, or is closed
	free  sync.Pool     // of *block

	mu     sync.Mutex // guards the fields below
	blocks []*block
	lines  uint64 // the lines in blocks, and those that drain has yet to write
	size   int    // of those lines, in bytes
	closed bool
}

func newQueue(cores int) *queue {
	q := &queue{limit: cores * queueBytesPerCore, ready: make(chan struct{}, 1)}
	q.free.New = func() any { return &block{text: make([]byte, 0, blockSize)} }
	return q
}

// add copies a line into the queue. It returns false if the queue is full or closed.
func (q *queue) add(line []byte) bool {
	q.mu.Lock()
	full := q.size >= q.limit && q.lines >= minQueueLines
	if q.closed || full {
		q.mu.Unlock()
		return false
	}
	wasEmpty := len(q.blocks) == 0
	b := q.blockFor(line)
	b.text = append(b.text, line...)
	b.lines++
	q.lines++
	q.size += len(line)
	q.mu.Unlock()
	if wasEmpty {
		q.signal()
	}
	return true
}

// blockFor returns the block that the next line belongs in. The caller holds q.mu.
func (q *queue) blockFor(line []byte) *block {
	if n := len(q.blocks); n > 0 && len(q.blocks[n-1].text)+len(line) <= blockSize {
		return q.blocks[n-1]
	}
	b := q.free.Get().(*block)
	q.blocks = append(q.blocks, b)
	return b
}

// drain passes the waiting blocks to write, which must not keep them. It reports whether more may follow.
func (q *queue) drain(write func(*block)) (open bool) {
	q.mu.Lock()
	blocks := q.blocks
	open = !q.closed
	q.blocks = nil
	q.mu.Unlock()
	for _, b := range blocks {
		write(b)
		q.release(b)
	}
	return open
}

// release makes the room of a written block available.
func (q *queue) release(b *block) {
	q.mu.Lock()
	q.lines -= b.lines
	q.size -= len(b.text)
	q.mu.Unlock()
	*b = block{text: b.text[:0]}
	q.free.Put(b)
}

func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.signal()
}

func (q *queue) signal() {
	select {
	case q.ready <- struct{}{}:
	default: // a signal is pending
	}
}
