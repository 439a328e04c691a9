package engine

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// alarm wakes a loop when its wheel is due: a timerfd among its descriptors. With a timeout for epoll_wait, the kernel would start
// and cancel a timer for every wait, which is twice a request for a loop that has time to spare.
type alarm struct {
	fd int32
	at int64 // when it goes off, in the loop's time; once that is past, it is not set
}

func newAlarm() (alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return alarm{fd: -1}, fmt.Errorf("timerfd_create: %w", err)
	}
	return alarm{fd: int32(fd)}, nil
}

// wakeBy has the alarm go off at due or earlier. One that is too early stays: it costs one turn of the loop, and moving it a
// system call for each request. It need not be read, as setting it makes it quiet.
func (a *alarm) wakeBy(due, now int64) {
	if now < a.at && a.at <= due {
		return
	}
	a.at = due
	in := unix.ItimerSpec{Value: unix.NsecToTimespec(max(due-now, 1))} // 0 would turn it off
	_ = unix.TimerfdSettime(int(a.fd), 0, &in, nil)                    // fails only for wrong arguments
}
