package engine

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
)

// compress has the body of an answer compressed, whose length nobody knows then.
func (l *loop) compress(e *exchange, r *http1.Response) {
	e.zips, r.Length = true, -1
	switch {
	case e.c.st != nil: // answerStream says how the body goes on
	case e.minor == 0:
		e.coding, e.close = codingUnwrap, true
		r.Body = http1.UntilClose
	default:
		e.coding = codingWrap
		r.Body = http1.ByChunks
	}
}

// zipped compresses a piece of an answer's body. Each goes on at once, so that nothing is kept of a body while its client or its backend takes its time.
func (l *loop) zipped(e *exchange, piece []byte, why http1.Reason) []byte {
	switch {
	case why == http1.OK:
		return l.zip.Last(&e.zip, piece)
	case len(piece) == 0:
		return nil
	}
	return l.zip.Piece(&e.zip, piece)
}

// answerTrailers gathers the trailer fields of an answer's body that go on in l.fields.
func (l *loop) answerTrailers(e *exchange) {
	l.fields = l.fields[:0]
	if e.rbody != http1.ByChunks {
		return
	}
	l.passTrailers(&e.rchunk)
	if !e.zips {
		return
	}
	kept := l.fields[:0]
	for _, f := range l.fields {
		if !proxy.IsDigest(text(f.Name())) {
			kept = append(kept, f)
		}
	}
	l.fields = kept
}
