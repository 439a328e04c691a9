//go:build !linux

package engine

import "time"

// Other systems keep their own limits on a socket's queues.

func limitUnsent(int32, int)                                      {}
func fixReceiveBuffer(int32, int) (rtt time.Duration, fixed bool) { return 0, false }
func freeReceiveBuffer(int32)                                     {}
func socketMemory(int32) queueSizes                               { return queueSizes{} }
func pathOf(int32) tcpPath                                        { return tcpPath{} }
