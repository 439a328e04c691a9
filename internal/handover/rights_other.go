//go:build !unix

package handover

import "errors"

func (*link) sendSockets(message, []int) error { return errors.ErrUnsupported }

func connect(*link, message, *link) error { return errors.ErrUnsupported }

func (*link) takeLink() *link { return nil }

func (l *link) Read(b []byte) (int, error) { return l.conn.Read(b) }

func closeSockets([]int) {}
