package quic

import (
	"log/slog"
	"net"
	"os"
)

// wantedBuffer is the socket receive buffer that quic-go requests.
const wantedBuffer = 7 << 20

// silenceBufferWarning keeps quic-go from writing its warning about small socket buffers to standard error, where the
// line would not have the log's format. The library has no other setting for this.
func silenceBufferWarning() {
	_ = os.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "true") // cannot fail for a valid name
}

// checkReceiveBuffer logs a warning if the kernel has granted a smaller receive buffer than quic-go requested.
func checkReceiveBuffer(conn *net.UDPConn, log *slog.Logger) {
	if size, ok := receiveBuffer(conn); ok && size < wantedBuffer {
		log.Warn("the UDP receive buffer is small, so fast HTTP/3 transfers may lose packets; raise the sysctls net.core.rmem_max and net.core.wmem_max",
			"bytes", size, "wanted", wantedBuffer)
	}
}
