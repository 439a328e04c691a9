package health

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// database is a real database server that a test starts in its own directory.
type database struct {
	t               *testing.T
	dir, addr, port string
	stop            func()
}

const nobody = 65534 // databases refuse to run as root

func newDatabase(t *testing.T) *database {
	t.Helper()
	testenv.Long(t)
	t.Parallel()
	dir, err := os.MkdirTemp("", "lbnode-db") //nolint:usetesting // other users cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	d := &database{t: t, dir: dir, addr: testenv.Addr(t)}
	_, d.port, _ = net.SplitHostPort(d.addr)
	d.own(dir)
	leaf := certtest.New(t, "ca").Leaf("db.internal")
	d.write("cert.pem", leaf.Cert)
	d.write("key.pem", leaf.Key)
	return d
}

func (d *database) own(path string) {
	if err := os.Chown(path, nobody, nobody); err != nil && os.Getuid() == 0 {
		d.t.Fatal(err)
	}
}

func (d *database) path(name string) string { return filepath.Join(d.dir, name) }

func (d *database) write(name, text string) {
	if err := os.WriteFile(d.path(name), []byte(text), 0o600); err != nil {
		d.t.Fatal(err)
	}
	d.own(d.path(name))
}

func (d *database) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	if cmd.Dir = d.dir; os.Getuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

func (d *database) run(program string, args ...string) string {
	d.t.Helper()
	out, err := d.command(program, args...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

// start runs the server and waits until its log contains ready.
func (d *database) start(ready, program string, args ...string) {
	d.t.Helper()
	log, err := os.Create(d.path("log"))
	if err != nil {
		d.t.Fatal(err)
	}
	defer log.Close()
	cmd := d.command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	d.stop = func() { _ = cmd.Process.Signal(syscall.SIGTERM); _ = cmd.Wait() }
	d.t.Cleanup(d.stop)
	for deadline := time.Now().Add(2 * time.Minute); !bytes.Contains(d.log(), []byte(ready)); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			d.t.Fatalf("%s did not start:\n%s", program, d.log())
		}
	}
}

func (d *database) log() []byte {
	text, err := os.ReadFile(d.path("log"))
	if err != nil {
		d.t.Fatal(err)
	}
	return text
}

// passes checks that repeated probes of the server succeed. It sends more probes than the max_connect_errors limit that
// these tests set for MariaDB.
func (d *database) passes(typ state.CheckType, options state.ServiceProbe) {
	d.t.Helper()
	p := checkedBy(typ, options)
	p.TLS.SkipVerify = true
	for range 5 {
		wantOutcome(d.t, string(typ)+" "+options.User, probe(d.t, backend(d.addr), p), "")
	}
}

// wantQuietLog stops the server, and fails the test if a line after the first skip bytes of the log matches pattern.
func (d *database) wantQuietLog(skip int, pattern string) {
	d.t.Helper()
	d.stop()
	if log := d.log()[skip:]; regexp.MustCompile(pattern).Match(log) {
		d.t.Errorf("the server logged the health checks:\n%s", log)
	}
}

func TestPostgresCheck_realServer(t *testing.T) {
	d := newDatabase(t)
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	initdb := testenv.Program(t, append(found, "initdb")...)
	d.run(initdb, "-D", "data", "-U", "trusted", "--no-sync")
	d.write("data/pg_hba.conf", "host all trusted all trust\nhost all all all scram-sha-256\n")
	for _, ssl := range []string{"off", "on"} {
		d.start("ready to accept", filepath.Join(filepath.Dir(initdb), "postgres"), "-D", "data", "-h", "127.0.0.1", "-p", d.port, "-k", "", "-F",
			"--ssl="+ssl, "--ssl_cert_file="+d.path("cert.pem"), "--ssl_key_file="+d.path("key.pem"))
		d.passes(checkStream, state.ServiceProbe{})
		for _, user := range []string{"", "trusted", "unknown"} {
			d.passes(state.CheckPostgres, state.ServiceProbe{User: user})
		}
		d.wantQuietLog(0, `FATAL|ERROR|could not|invalid|incomplete|unexpected`)
	}
}

func TestMySQLCheck_realServer(t *testing.T) {
	d := newDatabase(t)
	common := []string{"--no-defaults", "--datadir=" + d.path("data"), "--innodb-log-file-size=4M", "--innodb-buffer-pool-size=8M"}
	d.run(testenv.Program(t, "mariadb-install-db"), append(common, "--skip-test-db", "--auth-root-authentication-method=normal")...)
	d.write("init.sql", "CREATE USER lbnode;\n")
	d.start("ready for connections", testenv.Program(t, "mariadbd", "/usr/sbin/mariadbd"), append(common, "--bind-address=127.0.0.1", "--port="+d.port,
		"--socket="+d.path("sock"), "--init-file="+d.path("init.sql"), "--max-connect-errors=2", "--ssl-cert="+d.path("cert.pem"), "--ssl-key="+d.path("key.pem"))...)
	aborted := func() string {
		return d.run(testenv.Program(t, "mariadb"), "--no-defaults", "-uroot", "-NS", d.path("sock"), "-e", "SHOW GLOBAL STATUS LIKE 'Aborted_c%'")
	}
	skip := len(d.log())
	d.passes(state.CheckMySQL, state.ServiceProbe{})
	d.passes(state.CheckMySQL, state.ServiceProbe{TLS: true})
	if got := aborted(); strings.ContainsAny(got, "123456789") || len(d.log()) > skip {
		t.Errorf("the server counted or logged the health checks:\n%s%s", got, d.log()[skip:])
	}
	d.passes(state.CheckMySQL, state.ServiceProbe{User: "unknown"})
	d.wantQuietLog(skip, `Aborted connection`) // a rejected login is logged as "Access denied"
}

func TestRedisCheck_realServer(t *testing.T) {
	d := newDatabase(t)
	d.start("Ready to accept", testenv.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", d.port, "--save", "", "--requirepass", "hush", "--loglevel", "verbose")
	skip := len(d.log())
	d.passes(state.CheckRedis, state.ServiceProbe{})
	d.passes(checkStream, state.ServiceProbe{})
	for _, tt := range []struct{ password, expect, reason string }{
		{"hush", "role:master", ""},
		{"hush", "role:slave", `got "role:master`},
		{"wrong", "", "rejected the password (WRONGPASS)"},
	} {
		p := checkedBy(state.CheckRedis, state.ServiceProbe{Expect: tt.expect})
		p.Health.Authorization = tt.password
		wantOutcome(t, tt.password+" "+tt.expect, probe(t, backend(d.addr), p), tt.reason)
	}
	d.wantQuietLog(skip, `(?i)error|reset|attack`)
}
