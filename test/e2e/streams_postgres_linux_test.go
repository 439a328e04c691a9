package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// postgresPair is a PostgreSQL primary and its standby. Like servers managed by Patroni, each has its own IP address and
// a REST port that responds with 200 only on the primary.
type postgresPair struct {
	t              *testing.T
	bin, dir       string
	owner          *syscall.Credential // nil unless the test runs as root, which PostgreSQL rejects
	hosts          [2]string
	port, restPort string
	primary        atomic.Int32 // index into hosts
}

func newPostgresPair(t *testing.T) *postgresPair {
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Glob fails only for a malformed pattern
	initdb, err := filepath.EvalSymlinks(testenv.Program(t, append(debian, "initdb")...))
	if err != nil {
		t.Fatal(err)
	}
	p := &postgresPair{t: t, bin: filepath.Dir(initdb), hosts: [2]string{"127.0.0.2", "127.0.0.3"}, port: portText(freeAddr(t)), restPort: portText(freeAddr(t))}
	if p.dir, err = os.MkdirTemp("", "postgres"); err != nil { // another user cannot enter t.TempDir
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(p.dir) })
	cert, key := certtest.New(t, "CA").Leaf("db.example.com").Files(t, p.dir)
	p.giveToOwner(p.dir, cert, key)
	p.run("initdb", "--no-sync", "--auth=trust", "--username=postgres", p.data(0))
	for i, host := range p.hosts {
		if i > 0 {
			p.run("pgbench", "-h", p.hosts[0], "-p", p.port, "--initialize")
			p.run("pg_basebackup", "-h", p.hosts[0], "-p", p.port, "-D", p.data(i), "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
		}
		server := p.command("postgres", "-D", p.data(i), "-h", host, "-p", p.port, "-k", "", "-F", "-l", "--ssl_cert_file="+cert, "--ssl_key_file="+key)
		server.Cancel = func() error { return server.Process.Signal(syscall.SIGQUIT) } // also stops the server's child processes
		startProgram(t, server, host+":"+p.port)
		prints(t, host, p.psql("host="+host+" port="+p.port, "select inet_server_addr()"))
		p.serveRole(i)
	}
	return p
}

func (p *postgresPair) giveToOwner(paths ...string) {
	if os.Getuid() != 0 {
		return
	}
	u, err := user.Lookup("nobody")
	if err != nil {
		p.t.Fatal(err)
	}
	uid, _ := strconv.Atoi(u.Uid) // always a number on Linux
	gid, _ := strconv.Atoi(u.Gid)
	p.owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	for _, path := range paths {
		if err := os.Chown(path, uid, gid); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *postgresPair) serveRole(i int) {
	ln, err := net.Listen("tcp", p.hosts[i]+":"+p.restPort)
	if err != nil {
		p.t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p.primary.Load() != int32(i) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})}
	go func() { _ = s.Serve(ln) }() // returns when Close is called
	p.t.Cleanup(func() { s.Close() })
}

func (p *postgresPair) data(i int) string { return filepath.Join(p.dir, "data"+strconv.Itoa(i)) }

func (p *postgresPair) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), filepath.Join(p.bin, program), args...)
	cmd.Dir, cmd.Env = p.dir, []string{"PGUSER=postgres", "PGCONNECT_TIMEOUT=30", "HOME=" + p.dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT, Credential: p.owner}
	return cmd
}

func (p *postgresPair) run(program string, args ...string) {
	p.t.Helper()
	if out, err := p.command(program, args...).CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

func (p *postgresPair) psql(conninfo, query string) func() *exec.Cmd {
	return func() *exec.Cmd { return p.command("psql", "-At", "-c", query, conninfo) }
}

// pgbench starts pgbench with two clients for up to ten minutes. The returned channel receives its output when it exits.
func (p *postgresPair) pgbench(conninfo string, args ...string) (*exec.Cmd, <-chan string) {
	cmd := p.command("pgbench", append(args, "--no-vacuum", "--client=2", "--rate=50", "--time=600", conninfo)...)
	var out bytes.Buffer
	if cmd.Stdout, cmd.Stderr = &out, &out; cmd.Start() != nil {
		p.t.Fatalf("cannot start %s", cmd)
	}
	exited := make(chan string, 1)
	go func() {
		_ = cmd.Wait() // ignore the exit status; any failure appears in pgbench's output
		exited <- out.String()
	}()
	return cmd, exited
}

func TestStream_postgres(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	pg := newPostgresPair(t)
	cert, key := certtest.New(t, "CA").Leaf("offload.example.com").Files(t, t.TempDir())
	n := newCluster(t, 1, "--proxy-tls-addr", freeAddr(t), "--tls-cert-file", cert, "--tls-key-file", key).nodes[0]
	port := portText(freeAddr(t))
	n.must(2, http.MethodPut, "/pools/read", `{"id":"read","algorithm":"round_robin","health":{"type":"postgres","interval":"200ms"}}`)
	n.must(2, http.MethodPut, "/pools/write", fmt.Sprintf(`{"id":"write","on_empty":"fail","close_on_down":true,"health":{"type":"http","port":%s,"statuses":"200","interval":"200ms"}}`, pg.restPort))
	for _, pool := range []string{"read", "write"} {
		for i, host := range pg.hosts {
			n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: pool + strconv.Itoa(i), Address: host + ":" + pg.port, Pool: pool})
		}
	}
	for name, members := range map[string]string{"read": `"backend_pool":"read"`, "write": `"backend_pool":"write"`, "offload": `"backend_pool":"write","terminate_tls":true`} {
		n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":%q,"address":"127.0.0.1","port":%s,"starttls":"postgres","sni":["%[1]s.example.com"],%[3]s}`, name, port, members))
	}
	to := func(stream string) string {
		return fmt.Sprintf("host=%s.example.com hostaddr=127.0.0.1 port=%s sslmode=require", stream, port)
	}
	const where = "select host(inet_server_addr()), ssl from pg_stat_ssl where pid = pg_backend_pid()"
	prints(t, pg.hosts[0]+"|t", pg.psql(to("write"), where))
	prints(t, pg.hosts[0]+"|f", pg.psql(to("offload"), where))
	if out, _ := pg.psql(to("write")+" sslmode=disable", where)().CombinedOutput(); !strings.Contains(string(out), "sslmode=require") {
		t.Errorf("a client without TLS got %q, want advice to use TLS", out)
	}
	awaitStats := func(what string, holds func(backends map[string]api.Summary) bool) {
		t.Helper()
		eventually(t, formTime, what, func() error {
			var s api.Stats
			if n.read("/stats", &s); !holds(s.Backends) {
				return fmt.Errorf("the backends have %+v", s.Backends)
			}
			return nil
		})
	}

	// During a drain, a pgbench that reconnects for each transaction moves to the other server without an error.
	reader, readerExited := pg.pgbench(to("read"), "--select-only", "--connect")
	awaitStats("both servers get connections", func(b map[string]api.Summary) bool { return b["read0"].Requests > 4 && b["read1"].Requests > 4 })
	n.must(200, http.MethodPost, "/backends/read1/disable?wait=idle", nil)
	var drained api.Stats
	n.read("/stats", &drained)
	awaitStats("only the other server gets connections", func(b map[string]api.Summary) bool {
		return b["read0"].Requests > drained.Backends["read0"].Requests+10 && b["read1"].Requests == drained.Backends["read1"].Requests
	})
	_ = reader.Process.Kill() // ignore the error; an earlier pgbench failure shows up in its output
	if out := <-readerExited; strings.Contains(out, "error") {
		t.Errorf("pgbench failed during the drain:\n%s", out)
	}

	// Open database sessions prevent a drain from finishing. They are closed when their server stops being the primary.
	_, writerExited := pg.pgbench(to("write"))
	prints(t, "t", pg.psql(to("write"), "select count(*) > 10 from pgbench_history"))
	n.must(202, http.MethodPost, "/backends/write0/disable?wait=idle&timeout=200ms", nil)
	n.must(2, http.MethodPost, "/backends/write0/enable", nil)
	pg.run("pg_ctl", "promote", "-D", pg.data(1))
	pg.primary.Store(1)
	eventually(t, formTime, "pgbench loses its connections to the old primary", func() error {
		if len(writerExited) == 0 {
			return fmt.Errorf("pgbench still runs; the node logged:\n%s", n.tail(5))
		}
		return nil
	})
	prints(t, pg.hosts[1]+"|t", pg.psql(to("write"), where))
	pg.run("pgbench", "--no-vacuum", "--client=2", "--transactions=20", to("write"))
}
