package kernels

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

var (
	dirFlag      = flag.String("kernels.dir", "", "directory with gate.test and the kernels from scripts/fetch-kernels")
	releasesFlag = flag.String("kernels.releases", "", "Debian releases to boot, separated by spaces")
	binFlag      = flag.String("kernels.bin", "", "directory of the lbnode to test")
	previousFlag = flag.String("kernels.previous", "", "directory of an earlier lbnode, to test an upgrade after a disk fault")
	runFlag      = flag.String("kernels.run", guestTests, "regular expression that selects the tests in the virtual machine")
	guestFlag    = flag.Bool("kernels.guest", false, "the process runs in the virtual machine")
)

// guestTests selects this package's tests, and those of package gate that cover the rules of the eBPF filter.
const guestTests = "TestGuest|TestOpen|TestGate_(declared|forwards|deadlines|noListener)"

// modules lists the kernel modules that the tests need, each after its dependencies.
var modules = []string{"llc", "stp", "bridge", "veth", "sch_ingress", "cls_bpf", "inet_diag", "tcp_diag", "loop"}

func TestKernels(t *testing.T) {
	if *dirFlag == "" {
		t.Skip("make test-kernels runs this test")
	}
	if runtime.GOARCH != "amd64" {
		testenv.Missing(t, "needs an amd64 machine, because the guest runs this machine's programs")
	}
	for release := range strings.FieldsSeq(*releasesFlag) {
		t.Run(release, func(t *testing.T) {
			kernel := filepath.Join(*dirFlag, release)
			boot(t, find(t, kernel, "vmlinuz-*"), initramfs(t, kernel))
		})
	}
}

// boot runs a virtual machine, which has no network device, until it powers off.
func boot(t *testing.T, kernel, initrd string) {
	qemu := exec.CommandContext(t.Context(), testenv.Program(t, "qemu-system-x86_64"),
		"-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot", "-m", "4096", "-accel", "tcg",
		// The guest's clock advances by 4 ns per instruction and skips idle time, so a busy host causes no timeouts.
		"-icount", "shift=2,sleep=off",
		"-kernel", kernel, "-initrd", initrd,
		// Do not add mitigations=off, which relaxes the eBPF verifier.
		"-append", "console=ttyS0 loglevel=2 panic=-1 cryptomgr.notests init_on_alloc=0 spectre_v2=off RUN="+*runFlag)
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	console, err := qemu.StdoutPipe()
	must(t, err)
	qemu.Stderr = qemu.Stdout
	must(t, qemu.Start())
	passed := false
	lines := bufio.NewScanner(console)
	for lines.Scan() {
		fmt.Fprintln(t.Output(), "|", lines.Text())
		passed = passed || lines.Text() == "the guest's tests have passed"
	}
	must(t, lines.Err())
	must(t, qemu.Wait())
	if !passed {
		t.Error("the guest's tests have not passed")
	}
}

// initramfs builds the guest's file system, and returns the path of the archive.
func initramfs(t *testing.T, kernel string) string {
	root := guestRoot{t, t.TempDir()}
	self, err := os.Executable()
	must(t, err)
	root.add("init", "testdata/init")
	root.addProgram("bin/busybox", testenv.Program(t, "busybox"))
	root.addProgram("usr/local/bin/kernels.test", self)
	root.addProgram("usr/local/bin/gate.test", filepath.Join(*dirFlag, "gate.test"))
	root.addProgram("usr/local/bin/lbnode", filepath.Join(*binFlag, "lbnode"))
	if *previousFlag != "" {
		root.addProgram("usr/local/bin/"+previousLbnode, filepath.Join(*previousFlag, "lbnode"))
	}
	for _, name := range []string{"ip", "mke2fs", "haproxy"} {
		root.addProgram("usr/local/bin/"+name, testenv.Program(t, name, "/sbin/"+name))
	}
	root.add("etc/mke2fs.conf", "/etc/mke2fs.conf")
	for i, name := range modules {
		path := find(t, kernel, name+".ko*")
		root.add(fmt.Sprintf("modules/%02d-%s", i, filepath.Base(path)), path)
	}
	for _, unit := range units {
		root.add(filepath.Join("src/test/kernels", unit), unit)
	}
	for _, dir := range []string{"src/test/kernels", "src/entry/vip/gate"} {
		must(t, os.MkdirAll(filepath.Join(root.dir, dir), 0o755))
	}
	archive := filepath.Join(t.TempDir(), "initrd")
	run(t, "sh", "-c", `cd "$1" && find . | "$2" --quiet -o -H newc -R 0:0 >"$3"`, "sh", root.dir, testenv.Program(t, "cpio"), archive)
	return archive
}

// guestRoot is a directory that becomes the guest's file system.
type guestRoot struct {
	t   *testing.T
	dir string
}

// add copies a file of this machine to a path in the guest.
func (r guestRoot) add(to, from string) {
	r.t.Helper()
	data, err := os.ReadFile(from)
	must(r.t, err)
	to = filepath.Join(r.dir, to)
	must(r.t, os.MkdirAll(filepath.Dir(to), 0o755))
	must(r.t, os.WriteFile(to, data, 0o755))
}

// addProgram is like add, but also copies the program's shared libraries.
func (r guestRoot) addProgram(to, from string) {
	r.t.Helper()
	r.add(to, from)
	out, err := exec.CommandContext(r.t.Context(), "ldd", from).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "not a dynamic executable") {
		r.t.Fatalf("ldd %s: %v: %s", from, err, out)
	}
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(out), -1) {
		r.add(library, library)
	}
}

// find returns the first file below dir whose name matches the pattern.
func find(t *testing.T, dir, pattern string) (found string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		matches, err := filepath.Match(pattern, filepath.Base(path))
		if !matches {
			return err
		}
		found = path
		return fs.SkipAll
	}))
	if found == "" {
		t.Fatalf("%s has no file %s", dir, pattern)
	}
	return found
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs a program, which must succeed. It also works during a test's cleanup.
func run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(context.WithoutCancel(t.Context()), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v: %s", program, strings.Join(args, " "), err, out)
	}
}
