package netpoll

import (
	"bytes"
	"testing"
)

func TestConn_slowReaderKeepsItsBufferSmall(t *testing.T) {
	t.Parallel()
	c := &Conn{limit: maxBuffered, in: new(bytes.Buffer)}
	var sent, got []byte
	for i := range 20 {
		chunk := bytes.Repeat([]byte{byte(i)}, bulkRead)
		sent = append(sent, chunk...)
		c.appendInput(chunk)
		for c.inputFull() {
			got = append(got, c.in.Next(5000)...)
		}
	}
	if got = append(got, c.in.Bytes()...); !bytes.Equal(got, sent) {
		t.Error("the input has changed")
	}
	if size := c.in.Cap(); size > maxBuffered+bulkRead {
		t.Errorf("the buffer has %d KiB", size>>10)
	}
}
