package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/lbnode/lbnode/test/testenv"
)

// plantFiles creates executable files below root.
func plantFiles(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// relocated returns the contents of a repository file, with lbnode's system paths prefixed with $ROOT and file owners
// changed to the current user.
func relocated(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer(
		"/etc/lbnode", "$ROOT/etc/lbnode", "/var/lib/lbnode", "$ROOT/var/lib/lbnode", "/run/systemd", "$ROOT/run/systemd",
		"/usr/share/lbnode", "$ROOT/usr/share/lbnode",
		"owner: root", "owner: "+strconv.Quote(strconv.Itoa(os.Getuid())), "group: lbnode", "group: "+strconv.Quote(strconv.Itoa(os.Getgid())),
	).Replace(string(b))
}

const (
	hostKeyFile  = "etc/lbnode/cluster.key"
	hostIdentity = "var/lib/lbnode/identity.json"
)

// ansibleHost describes the state of an Ansible inventory host just after the lbnode package was installed.
type ansibleHost struct {
	key, rotated      string
	data, unreachable bool
}

// runPlay runs one play of the example Ansible playbook, without the tasks that install the package. Each host is
// simulated by a directory under dir.
func runPlay(t *testing.T, dir string, index int, hosts []ansibleHost, args ...string) (string, error) {
	t.Helper()
	testenv.Program(t, "ansible-playbook")
	var plays []map[string]any
	if err := yaml.Unmarshal([]byte(relocated(t, "../../examples/ansible/site.yml")), &plays); err != nil {
		t.Fatal(err)
	}
	play := plays[index]
	play["become"], play["gather_facts"] = false, false
	play["tasks"] = slices.DeleteFunc(play["tasks"].([]any), func(task any) bool { return strings.Contains(fmt.Sprint(task), "lbnode.deb") })
	site, err := yaml.Marshal([]any{play})
	if err != nil {
		t.Fatal(err)
	}
	inventory := "[lbnode]\n"
	for i, h := range hosts {
		root := filepath.Join(dir, fmt.Sprint("lb", i+1))
		files := map[string]string{
			hostKeyFile: h.key,
			"python":    fmt.Sprintf("#!/bin/sh\nROOT=%[1]s PATH=%[1]s:/usr/bin:$PATH exec python3 \"$@\"\n", root),
			"lbctl":     "#!/bin/sh\necho \"$@\" >>$ROOT/calls\n",
		}
		if h.data {
			files[hostIdentity] = fmt.Sprintf(`{"node_id": "n%d"}`, i+1)
		}
		if h.rotated != "" {
			files["var/lib/lbnode/cluster-keys"] = h.rotated
		}
		plantFiles(t, root, files)
		connection := "local"
		if h.unreachable {
			connection = "ssh ansible_ssh_executable=" + filepath.Join(dir, "ssh")
		}
		inventory += fmt.Sprintf("lb%d ansible_python_interpreter=%s/python ansible_connection=%s\n", i+1, root, connection)
	}
	plantFiles(t, dir, map[string]string{"site.yml": string(site), "hosts.ini": inventory, "ssh": "#!/bin/sh\nexit 255\n"})
	cmd := exec.CommandContext(t.Context(), "ansible-playbook", append([]string{"-v", "--diff", "-i", "hosts.ini", "site.yml"}, args...)...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "LC_ALL=C.UTF-8", "ANSIBLE_PIPELINING=1", "ANSIBLE_REMOTE_TMP=" + dir + "/tmp"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestAnsible_clusterKey(t *testing.T) {
	t.Parallel()
	const a, b, c = "secret-a\n", "secret-b\n", "secret-c\n"
	const rotated = "# generation 2\n" + c + b
	for name, tt := range map[string]struct {
		hosts   []ansibleHost
		args    []string
		want    []string // the expected key files after the play
		message string   // the expected failure message
	}{
		"new cluster":       {hosts: []ansibleHost{{key: a}, {key: b}}, want: []string{a, a}},
		"first host is new": {hosts: []ansibleHost{{key: a}, {key: b, data: true}}, want: []string{b, b}},
		"rotated, with a limit and a host down": {
			hosts: []ansibleHost{{key: a}, {key: a, unreachable: true}, {key: b, data: true, rotated: rotated}, {key: c, data: true}},
			args:  []string{"--limit", "lb1"}, want: []string{rotated, a, b, c},
		},
		"keys differ": {
			hosts: []ansibleHost{{key: a}, {key: b, data: true}, {key: c, data: true}},
			want:  []string{a, b, c}, message: "use different cluster keys: lb2 / lb3",
		},
		"the only member is down": {
			hosts: []ansibleHost{{key: a}, {key: b, data: true, unreachable: true}},
			want:  []string{a, b}, message: "Cannot read the cluster key of lb2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			out, err := runPlay(t, dir, 0, tt.hosts, tt.args...)
			if (err != nil) != (tt.message != "") || !strings.Contains(out, tt.message) || strings.Contains(out, "secret-") {
				t.Errorf("got %v, want the failure %q and no key in the output:\n%s", err, tt.message, out)
			}
			var got []string
			for i := range tt.hosts {
				key, err := os.ReadFile(filepath.Join(dir, fmt.Sprint("lb", i+1), hostKeyFile))
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, string(key))
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("key files (-want +got):\n%s", diff)
			}
		})
	}
}

// The playbook upgrades a node by its ID, which may differ from the host name because the ID is lowercased or set with
// --name.
func TestAnsible_upgradesByNodeID(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const results = `{"installed":{"changed":true},"settings":{},"service":{"changed":false},"ansible_facts":{"nodename":"N1"}}`
	if out, err := runPlay(t, dir, 2, []ansibleHost{{data: true}}, "-e", results); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if calls, err := os.ReadFile(filepath.Join(dir, "lb1/calls")); err != nil || !strings.Contains(string(calls), "node upgrade n1\n") {
		t.Errorf("lbctl was called with %q (%v), want node upgrade n1", calls, err)
	}
}

func TestPostinst_opensHTTPSOnlyInNewRPM(t *testing.T) {
	t.Parallel()
	const plain, both = "proxy-addr: a\n", "proxy-addr: a\nproxy-tls-addr: b\n"
	for _, tt := range []struct{ arg, before, want string }{{"1", plain, both}, {"2", plain, plain}, {"1", "name: mine\n", "name: mine\n"}, {"configure", plain, plain}} {
		root, succeed := t.TempDir(), "#!/bin/sh\n"
		plantFiles(t, root, map[string]string{
			hostKeyFile: "", "getent": succeed, "chgrp": succeed, "usr/share/lbnode/config.yaml": both, "etc/lbnode/config.yaml": tt.before,
		})
		cmd := exec.Command("sh", "-c", relocated(t, "../../packaging/lbnode/postinst"), "postinst", tt.arg)
		cmd.Env = []string{"ROOT=" + root, "PATH=" + root + ":" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if got, err := os.ReadFile(filepath.Join(root, "etc/lbnode/config.yaml")); string(got) != tt.want {
			t.Errorf("postinst %s changed %q to %q (%v), want %q", tt.arg, tt.before, got, err, tt.want)
		}
	}
}

func TestPostinst_namesNodeID(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	identity, err := os.ReadFile(filepath.Join(n.dir, "identity.json"))
	if err != nil {
		t.Fatal(err)
	}
	root, succeed := t.TempDir(), "#!/bin/sh\n"
	plantFiles(t, root, map[string]string{
		hostKeyFile: "", hostIdentity: string(identity), "run/systemd/system/x": "", "getent": succeed, "chgrp": succeed, "systemctl": succeed,
		"usr/share/lbnode/config.yaml": "packaged",
	})
	cmd := exec.Command("sh", "-c", relocated(t, "../../packaging/lbnode/postinst"), "postinst", "configure")
	cmd.Env = []string{"ROOT=" + root, "PATH=" + root + ":" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "lbctl node upgrade n1\n") {
		t.Errorf("postinst printed %q (%v), want lbctl node upgrade n1", out, err)
	}
	if got, err := os.ReadFile(filepath.Join(root, "etc/lbnode/config.yaml")); string(got) != "packaged" {
		t.Errorf("config.yaml is %q (%v), want the packaged file", got, err)
	}
}
