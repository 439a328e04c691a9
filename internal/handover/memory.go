package handover

import (
	"os"

	"github.com/lbnode/lbnode/internal/memory"
)

// requestSockets is the kernel's memory for the two sockets of a request, without their queues.
const requestSockets = 8 << 10

// Memory returns the bytes that the old processes and their sockets hold.
func (p *Predecessor) Memory() (n int64) {
	for _, process := range p.Processes() {
		n += memory.OfProcess(os.DirFS("/"), process.PID)
	}
	p.each(func(o *oldProcess) { n += o.running.total() * requestSockets })
	return n
}
