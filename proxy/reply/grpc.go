package reply

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
)

// typeGRPC begins the Content-Type of gRPC's requests.
const typeGRPC = "application/grpc"

// IsGRPC says whether a request with this Content-Type is a call of gRPC. Its clients know the outcome by the field grpc-status
// alone: an answer of another type tells them no more than its HTTP status.
func IsGRPC(contentType string) bool {
	if len(contentType) < len(typeGRPC) || !strings.EqualFold(contentType[:len(typeGRPC)], typeGRPC) {
		return false
	}
	rest := contentType[len(typeGRPC):] // not application/grpc-web, which has another framing
	return rest == "" || rest[0] == '+' || rest[0] == ';'
}

// grpcStatus is the code for an HTTP status, as gRPC's clients would map it themselves
// (github.com/grpc/grpc/blob/master/doc/http-grpc-status-mapping.md).
func grpcStatus(status int) int {
	switch status {
	case http.StatusBadRequest:
		return 13 // INTERNAL
	case http.StatusUnauthorized:
		return 16 // UNAUTHENTICATED
	case http.StatusForbidden:
		return 7 // PERMISSION_DENIED
	case http.StatusNotFound:
		return 12 // UNIMPLEMENTED
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return 14 // UNAVAILABLE: may be tried again
	}
	return 2 // UNKNOWN
}

// grpcMessage is the text of grpc-message, in which "%" is an escape.
func (f *Refusal) grpcMessage() string {
	return strings.ReplaceAll(f.Code+": "+f.Detail, "%", "%25")
}

// GRPCTrailer is what a call of gRPC ends with if its answer has begun before the refusal: the values of grpc-status and grpc-message.
func (f *Refusal) GRPCTrailer() (status, message string) {
	return strconv.Itoa(grpcStatus(f.Status)), f.grpcMessage()
}

// AppendGRPC is Append for calls of gRPC: what gRPC calls Trailers-Only, 200 and a head alone.
func (f *Refusal) AppendGRPC(dst []byte, node string, c http1.Conn) []byte {
	dst = append(dst, "HTTP/1.1 200 OK\r\nContent-Type: "+typeGRPC+"\r\nGrpc-Status: "...)
	dst = strconv.AppendInt(dst, int64(grpcStatus(f.Status)), 10)
	dst = append(append(dst, "\r\nGrpc-Message: "...), f.grpcMessage()...)
	return append(f.appendFields(append(dst, "\r\nContent-Length: 0"...), node, c), "\r\n"...)
}
