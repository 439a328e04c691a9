package listen

import (
	"errors"
	"io"
	"syscall"
)

// Controller gives access to a socket's descriptor. [syscall.RawConn] implements it.
type Controller interface {
	Control(f func(fd uintptr)) error
}

type socket interface {
	syscall.Conn
	io.Closer
}

// bindBeside calls bind while the overlapping sockets share their port. They share it only for that time, so that no other
// process can bind it afterwards. bind must set the option on its socket if shared is true.
func bindBeside[S socket](overlapping []Controller, bind func(shared bool) (S, error)) (S, error) {
	if len(overlapping) == 0 {
		return bind(false)
	}
	var none S
	if err := setShared(overlapping, true); err != nil {
		return none, errors.Join(err, setShared(overlapping, false))
	}
	s, err := bind(true)
	if err != nil {
		return none, errors.Join(err, setShared(overlapping, false))
	}
	raw, err := s.SyscallConn()
	if err == nil {
		err = setShared([]Controller{raw}, false)
	}
	if err := errors.Join(err, setShared(overlapping, false)); err != nil {
		return none, errors.Join(err, s.Close())
	}
	return s, nil
}

func setShared(sockets []Controller, on bool) error {
	var errs []error
	for _, s := range sockets {
		errs = append(errs, control(s, func(fd uintptr) error { return sharePort(fd, on) }))
	}
	return errors.Join(errs...)
}

func control(s Controller, f func(fd uintptr) error) (err error) {
	controlErr := s.Control(func(fd uintptr) { err = f(fd) })
	return errors.Join(controlErr, err)
}
