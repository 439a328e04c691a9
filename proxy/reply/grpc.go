package reply

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
)

// typeGRPC is the prefix of the Content-Type of gRPC requests.
const typeGRPC = "application/grpc"

// IsGRPC reports whether contentType identifies a gRPC request. gRPC clients read the result from the grpc-status
// header, and would ignore the body of an ordinary error response.
func IsGRPC(contentType string) bool {
	if len(contentType) < len(typeGRPC) || !strings.EqualFold(contentType[:len(typeGRPC)], typeGRPC) {
		return false
	}
	rest := contentType[len(typeGRPC):] // must exclude application/grpc-web, which is framed differently
	return rest == "" || rest[0] == '+' || rest[0] == ';'
}

// grpcStatus maps an HTTP status to a gRPC status code in the same way as gRPC clients do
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
	case http.StatusRequestEntityTooLarge:
		return 8 // RESOURCE_EXHAUSTED, which gRPC servers also use for a message that is too large
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return 14 // UNAVAILABLE, which clients may retry
	}
	return 2 // UNKNOWN
}

// grpcMessage returns the value of the grpc-message header, with "%" escaped.
func (f *Refusal) grpcMessage() string {
	return strings.ReplaceAll(f.Code+": "+f.Detail, "%", "%25")
}

// GRPCTrailer returns the values of the grpc-status and grpc-message trailers, which end a gRPC call whose response has
// already begun.
func (f *Refusal) GRPCTrailer() (status, message string) {
	return strconv.Itoa(grpcStatus(f.Status)), f.grpcMessage()
}

// AppendGRPC is like Append, for a gRPC call. It appends a Trailers-Only response, which has status 200 and no body.
func (f *Refusal) AppendGRPC(dst []byte, node string, c http1.Conn) []byte {
	dst = append(dst, "HTTP/1.1 200 OK\r\nContent-Type: "+typeGRPC+"\r\nGrpc-Status: "...)
	dst = strconv.AppendInt(dst, int64(grpcStatus(f.Status)), 10)
	dst = append(append(dst, "\r\nGrpc-Message: "...), f.grpcMessage()...)
	return append(f.appendFields(append(dst, "\r\nContent-Length: 0"...), node, c), "\r\n"...)
}
