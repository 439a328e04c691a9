//go:build !unix

package handover

import "errors"

func (*link) sendSockets(message, []int) error { return errors.ErrUnsupported }

func (l *link) Read(b []byte) (int, error) { return l.conn.Read(b) }

func closeSockets([]int) {}
