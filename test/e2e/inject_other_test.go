//go:build !linux

package e2e

func canInject() bool { return false }

func (n *node) failDisk(string) (release func()) {
	n.t.Fatal("system calls cannot be made to fail here")
	return nil
}
