package archtest

import (
	"encoding/json"
	"errors"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/lbnode/lbnode/"

// anyOurs allows a package to import any package in this module.
const anyOurs = "*"

// rule lists what a package may import: packages in this module by relative path, and other modules by path prefix. The
// standard library is always allowed, and test files are not restricted.
type rule struct{ ours, others []string }

// rules is the table of allowed imports. Every package must have an entry.
var rules = map[string]rule{
	"internal/outcome":        {},
	"state":                   {ours: []string{"internal/btree", "internal/outcome", "internal/password"}},
	"internal/contain":        {},
	"internal/fault":          {},
	"internal/clientid":       {},
	"internal/crashlog":       {},
	"internal/btree":          {},
	"internal/certname":       {},
	"internal/certparse":      {},
	"test/alternate":          {},
	"internal/memory":         {others: []string{"github.com/KimMachineGun/automemlimit"}},
	"api":                     {},
	"stats":                   {ours: []string{"internal/clientid", "internal/prefetch"}},
	"fsm":                     {ours: []string{"internal/contain", "internal/fault", "internal/outcome", "state", "internal/atomicfile", "internal/seal", "internal/memory"}, others: []string{"github.com/hashicorp/raft"}},
	"cluster":                 {ours: []string{"internal/contain", "internal/outcome", "cluster/datagram", "cluster/disk", "cluster/transport", "cluster/gossip", "stats/telemetry"}, others: []string{"github.com/armon/go-metrics", "github.com/hashicorp/raft", "github.com/hashicorp/go-hclog"}},
	"cluster/disk":            {ours: []string{"internal/atomicfile"}, others: []string{"github.com/hashicorp/raft", "github.com/hashicorp/raft-boltdb/v2", "github.com/hashicorp/go-hclog", "go.etcd.io/bbolt", "golang.org/x/sys"}},
	"cluster/transport":       {ours: []string{"internal/outcome"}},
	"cluster/datagram":        {others: []string{"golang.org/x/crypto"}},
	"cluster/drain":           {ours: []string{"cluster", "cluster/peer", "state"}},
	"cluster/fence":           {ours: []string{"cluster", "cluster/gossip", "cluster/peer", "state"}},
	"cluster/peer":            {ours: []string{"api", "cluster", "cluster/transport"}},
	"cluster/gossip":          {others: []string{"github.com/hashicorp/memberlist"}},
	"health":                  {ours: []string{"internal/downgrade", "internal/contain", "state", "internal/fdlimit"}},
	"internal/overload":       {},
	"internal/handshake":      {ours: []string{"internal/overload"}, others: []string{"golang.org/x/sys"}},
	"internal/handover":       {ours: []string{"internal/listen", "internal/memory"}, others: []string{"golang.org/x/sys"}},
	"internal/hostname":       {others: []string{"golang.org/x/net"}},
	"proxy":                   {ours: []string{"internal/clientid", "proxy/files", "proxy/oidc", "internal/seal", "proxy/admission", "stats/top", "stats/visits", "internal/overload", "internal/contain", "state", "stats", "proxy/preamble", "proxy/http1", "proxy/reply", "proxy/route", "proxy/action", "proxy/jwks", "proxy/upstream"}},
	"proxy/otlp":              {ours: []string{"internal/downgrade", "internal/contain", "proxy", "stats"}},
	"proxy/recent":            {ours: []string{"api", "proxy", "stats"}},
	"proxy/accesslog":         {ours: []string{"internal/contain", "proxy"}},
	"proxy/connlimit":         {ours: []string{"internal/clientid"}},
	"change/exposure":         {ours: []string{"state", "proxy/action", "proxy/ports", "proxy/route", "internal/hostname", "change/naming"}},
	"proxy/http1":             {},
	"proxy/gzip":              {others: []string{"github.com/klauspost/compress"}},
	"proxy/http2":             {ours: []string{"proxy/http1"}},
	"proxy/preamble":          {others: []string{"golang.org/x/crypto"}},
	"proxy/proxyproto":        {},
	"proxy/udp":               {ours: []string{"internal/contain", "state", "stats", "proxy", "proxy/ports", "proxy/route", "proxy/upstream", "internal/listen"}, others: []string{"golang.org/x/net"}},
	"proxy/ports":             {ours: []string{"state", "proxy/route", "internal/listen"}},
	"proxy/reply":             {ours: []string{"stats", "proxy/http1"}},
	"proxy/action":            {ours: []string{"internal/certname", "internal/clientid", "proxy/files", "proxy/oidc", "state", "stats", "proxy/http1", "proxy/reply", "internal/password", "proxy/jwks", "proxy/gzip"}, others: []string{"github.com/cespare/xxhash/v2"}},
	"proxy/quic":              {ours: []string{"internal/contain", "proxy/http1", "proxy/http2", "proxy/ports", "internal/listen"}, others: []string{"github.com/quic-go/quic-go", "github.com/quic-go/qpack", "golang.org/x/net"}},
	"proxy/files":             {ours: []string{"state", "stats", "proxy/reply", "internal/contain"}},
	"proxy/netpoll":           {},
	"proxy/admission":         {ours: []string{"internal/clientid", "proxy/waitline"}},
	"proxy/waitline":          {},
	"proxy/upstream":          {ours: []string{"proxy/reply", "internal/downgrade", "internal/clientid", "proxy/admission", "proxy/waitline", "state", "stats", "proxy/http1", "proxy/http2", "internal/prefetch", "internal/resolve", "internal/fdlimit", "internal/proxymark", "stats/telemetry"}},
	"proxy/balance":           {ours: []string{"state", "proxy/upstream"}, others: []string{"github.com/cespare/xxhash/v2"}},
	"httpapi":                 {ours: []string{"internal/certname", "internal/jsontree", "internal/clientid", "stats/top", "change/verdict", "internal/past", "internal/hostname", "internal/proxymark", "change", "change/document", "change/site", "api", "bbb/move", "internal/outcome", "state", "stats", "internal/auth", "entry/tlsstore", "state/backup", "internal/seal", "internal/strictjson", "status", "stats/telemetry", "bbb/b3import", "change/importer", "internal/manifest", "stats/timeline", "internal/password", "entry/dns", "entry/acme/problem", "proxy/recent", "proxy/oidc", "change/naming"}, others: []string{"github.com/gorilla/mux", "go.yaml.in/yaml/v3", "golang.org/x/net"}},
	"proxy/route":             {ours: []string{"internal/clientid", "proxy/oidc", "state", "stats", "proxy/preamble", "proxy/upstream", "proxy/balance", "proxy/action", "internal/btree", "proxy/jwks", "internal/prefetch"}, others: []string{"github.com/cespare/xxhash/v2"}},
	"httpapi/apitest":         {ours: []string{"stats/top", "status", "api", "httpapi", "proxy/recent", "state", "stats", "stats/timeline", "test/certtest", "internal/seal"}},
	"client":                  {ours: []string{"api", "internal/textfile"}},
	"node":                    {ours: []string{anyOurs}, others: []string{"golang.org/x/net"}},
	"bbb/former":              {ours: []string{"state", "bbb/place", "internal/atomicfile"}},
	"bbb/move":                {ours: []string{"api", "state", "bbb/ids", "bbb/instance", "bbb/place"}},
	"bbb/callback":            {ours: []string{"internal/downgrade", "internal/atomicfile", "internal/contain", "state", "bbb/former", "bbb/ids", "bbb/public", "bbb/sign"}},
	"bbb/public":              {ours: []string{"state"}},
	"bbb/recording":           {ours: []string{"state", "bbb/former", "bbb/ids", "bbb/public", "bbb/sign", "bbb/xml"}, others: []string{"github.com/minio/minio-go/v7"}},
	"cmd/lbagent/agent":       {ours: []string{"api", "client", "internal/textfile"}, others: []string{"github.com/redis/go-redis/v9"}},
	"cmd/lbagent/docker":      {ours: []string{"api", "client", "sourcesync", "internal/strictjson"}},
	"test/archtest":           {},
	"internal/atomicfile":     {},
	"internal/auth":           {ours: []string{"internal/clientid"}},
	"proxy/oidc":              {ours: []string{"internal/downgrade", "state", "internal/seal", "proxy/jwks"}, others: []string{"golang.org/x/oauth2"}},
	"proxy/jwks":              {ours: []string{"internal/downgrade"}, others: []string{"github.com/go-jose/go-jose/v4"}},
	"state/backup":            {ours: []string{"state", "internal/seal", "internal/strictjson", "internal/atomicfile", "api"}},
	"internal/buildinfo":      {},
	"test/certtest":           {},
	"test/testenv":            {},
	"test/fieldtest":          {},
	"test/population":         {ours: []string{"api", "internal/traffic"}},
	"internal/traffic":        {},
	"internal/flood":          {},
	"test/released":           {},
	"node/invite":             {ours: []string{"cluster/transport"}},
	"node/config":             {ours: []string{"internal/atomicfile", "internal/listen", "internal/manifest", "internal/strictjson", "internal/textfile"}, others: []string{"go.yaml.in/yaml/v3"}},
	"cmd/lbnode/demo":         {ours: []string{"api", "client", "internal/flood", "internal/handover", "internal/traffic"}, others: []string{"golang.org/x/term"}},
	"change":                  {ours: []string{"internal/jsontree", "api", "state", "entry/tlsstore", "change/exposure", "proxy/action", "internal/hostname", "internal/password", "internal/regexsize", "internal/strictjson", "change/naming"}, others: []string{"golang.org/x/net"}},
	"change/changetest":       {ours: []string{"api", "state", "change", "change/document", "change/site", "internal/strictjson"}},
	"change/document":         {ours: []string{"internal/jsontree", "api", "state", "change", "change/site", "internal/hostname", "internal/strictjson", "change/naming"}},
	"change/verdict":          {ours: []string{"internal/sequential", "state", "stats/visits", "change/naming"}},
	"stats/top":               {ours: []string{"internal/clientid", "internal/hostname", "stats"}},
	"stats/visits":            {ours: []string{"internal/clientid", "internal/hostname", "stats"}},
	"change/naming":           {ours: []string{"state"}},
	"change/importer":         {ours: []string{"api", "internal/password", "state"}},
	"change/site":             {ours: []string{"internal/jsontree", "api", "state", "change", "entry/tlsstore", "internal/hostname", "internal/strictjson", "change/naming"}},
	"bbb/b3import":            {ours: []string{"api", "bbb/ids"}},
	"internal/manifest":       {others: []string{"go.yaml.in/yaml/v3"}},
	"internal/regexsize":      {},
	"internal/textfile":       {ours: []string{"internal/certparse"}},
	"internal/seal":           {},
	"internal/password":       {others: []string{"golang.org/x/crypto"}},
	"internal/prefetch":       {},
	"internal/listen":         {others: []string{"golang.org/x/sys"}},
	"test/linear":             {others: []string{"github.com/anishathalye/porcupine"}},
	"internal/reload":         {},
	"internal/jsontree":       {},
	"internal/strictjson":     {},
	"internal/shell":          {},
	"internal/systemd":        {},
	"httpapi/explain":         {ours: []string{"api", "bbb", "proxy", "proxy/route", "state"}},
	"status":                  {ours: []string{"change/verdict", "api", "state", "stats", "stats/telemetry", "stats/timeline", "entry/acme/problem", "internal/hostname", "change/naming"}},
	"internal/graceful":       {others: []string{"golang.org/x/sys"}},
	"internal/resolve":        {ours: []string{"internal/fdlimit", "internal/contain", "internal/atomicfile"}, others: []string{"golang.org/x/net"}},
	"test/dnstest":            {others: []string{"github.com/miekg/dns", "golang.org/x/net"}},
	"internal/downgrade":      {},
	"test/downgradetest":      {others: []string{"golang.org/x/net"}},
	"internal/fdlimit":        {},
	"internal/proxymark":      {},
	"status/monitor":          {ours: []string{"api", "state", "stats", "stats/timeline", "cluster", "cluster/peer", "cluster/transport", "internal/atomicfile", "internal/contain", "status", "status/events", "status/notify"}},
	"status/degraded":         {ours: []string{"proxy/files", "proxy/oidc", "api", "state", "stats", "stats/telemetry", "status", "status/notify", "bbb/callback", "cluster", "cluster/disk", "entry/acme", "entry/tlsstore", "entry/vip", "entry/vip/gate", "fsm", "internal/atomicfile", "internal/contain", "internal/crashlog", "internal/fdlimit", "internal/handover", "internal/hostname", "internal/memory", "internal/shell", "node/config", "proxy", "proxy/engine", "proxy/ports", "proxy/recent", "change/naming"}},
	"status/history":          {ours: []string{"cluster/disk", "internal/contain", "internal/journal", "proxy/recent", "stats/timeline", "status/events"}},
	"cluster/portreport":      {ours: []string{"api", "cluster", "cluster/peer", "proxy/ports"}},
	"status/events":           {ours: []string{"api", "status"}},
	"internal/sequential":     {},
	"internal/past":           {},
	"internal/journal":        {ours: []string{"internal/atomicfile"}},
	"stats/timeline":          {ours: []string{"stats", "state"}},
	"httpapi/ui":              {},
	"entry/vip/hook":          {ours: []string{"entry/vip/gate"}},
	"entry/reach":             {ours: []string{"internal/contain", "state"}},
	"entry/vip/guard":         {},
	"entry/vip":               {ours: []string{"internal/contain", "state", "entry/vip/gate", "entry/vip/hook", "stats/telemetry"}},
	"entry/vip/gate":          {others: []string{"github.com/cilium/ebpf", "github.com/vishvananda/netlink", "golang.org/x/sys"}},
	"entry/dns":               {ours: []string{"internal/clientid", "internal/contain", "state", "stats/telemetry", "internal/seal"}, others: []string{"github.com/miekg/dns"}},
	"sourcesync":              {ours: []string{"api", "client"}},
	"rollout":                 {ours: []string{"internal/contain", "internal/sequential", "api", "state", "proxy/upstream"}},
	"status/notify":           {ours: []string{"internal/contain", "api", "state"}},
	"discover":                {ours: []string{"internal/contain", "state", "stats/telemetry"}, others: []string{"github.com/miekg/dns"}},
	"entry/acme":              {ours: []string{"internal/downgrade", "internal/contain", "internal/hostname", "entry/acme/problem", "entry/dns", "internal/seal", "state", "entry/tlsstore", "stats/telemetry"}, others: []string{"github.com/mholt/acmez/v3", "github.com/libdns/cloudflare", "github.com/libdns/libdns", "golang.org/x/net"}},
	"entry/acme/problem":      {ours: []string{"state"}},
	"test/acmetest":           {ours: []string{"test/testenv"}, others: []string{"github.com/letsencrypt/pebble/v2", "github.com/miekg/dns"}},
	"internal/oidctest":       {others: []string{"github.com/go-jose/go-jose/v4"}},
	"entry/tlsstore":          {ours: []string{"state", "internal/btree", "internal/certparse", "internal/hostname", "internal/seal", "internal/textfile", "internal/handshake"}},
	"stats/telemetry":         {ours: []string{"stats", "internal/resolve"}, others: []string{"github.com/armon/go-metrics", "github.com/prometheus/client_golang", "github.com/prometheus/common"}},
	"cmd/lbagent":             {ours: []string{"cmd/lbagent/agent", "cmd/lbagent/docker", "internal/buildinfo", "stats/telemetry"}},
	"cmd/lbctl":               {ours: []string{"internal/jsontree", "internal/shell", "internal/clientid", "internal/past", "api", "client", "state", "node/config", "cluster/transport", "internal/auth", "bbb/b3import", "state/backup", "internal/buildinfo", "change/importer", "change/site", "change/document", "internal/manifest", "internal/password", "internal/seal", "internal/strictjson", "internal/textfile", "entry/tlsstore", "internal/atomicfile", "change/naming"}, others: []string{"golang.org/x/sys", "github.com/spf13/cobra", "github.com/spf13/pflag", "go.yaml.in/yaml/v3", "golang.org/x/term"}},
	"cmd/lbnode":              {ours: []string{"cluster", "state", "cluster/transport", "internal/buildinfo", "node/config", "cmd/lbnode/demo", "internal/handover", "internal/listen", "stats/telemetry", "node", "entry/vip/guard", "node/invite", "cluster/disk", "fsm", "internal/textfile"}},
	"test/e2e":                {},
	"test/kernels":            {},
	"proxy/internal/viewtest": {ours: []string{"state"}},
	"proxy/engine":            {ours: []string{"proxy/files", "proxy/admission", "proxy/reply", "stats/top", "stats/visits", "internal/memory", "internal/contain", "state", "stats", "proxy/preamble", "proxy", "proxy/connlimit", "proxy/http1", "proxy/http2", "proxy/netpoll", "proxy/ports", "proxy/quic", "proxy/proxyproto", "proxy/route", "proxy/upstream", "internal/graceful", "internal/listen", "internal/prefetch", "internal/fdlimit", "internal/proxymark", "internal/handshake"}, others: []string{"golang.org/x/sys"}},
	"proxy/enginetest":        {ours: []string{"test/downgradetest", "internal/oidctest", "internal/seal", "proxy/admission", "state", "entry/tlsstore", "stats", "proxy", "proxy/http1", "proxy/ports", "proxy/proxyproto", "proxy/reply", "proxy/action", "proxy/route", "proxy/upstream", "proxy/internal/viewtest", "test/certtest", "test/testenv", "internal/listen", "internal/resolve"}, others: []string{"github.com/coder/websocket", "github.com/go-jose/go-jose/v4", "github.com/google/go-cmp", "github.com/quic-go/quic-go", "github.com/quic-go/qpack", "golang.org/x/net", "google.golang.org/grpc", "google.golang.org/protobuf"}},
	"bbb/ids":                 {},
	"bbb/place":               {ours: []string{"state"}},
	"bbb/load":                {ours: []string{"internal/contain", "state", "bbb/ids", "bbb/place", "bbb/sign", "bbb/xml", "stats/telemetry"}},
	"bbb/instance":            {ours: []string{"state", "bbb/ids", "bbb/load"}},
	"bbb/control":             {ours: []string{"internal/contain", "state", "bbb/instance", "bbb/load", "bbb/sign", "bbb/xml"}},
	"bbb":                     {ours: []string{"internal/contain", "state", "bbb/ids", "bbb/instance", "bbb/load", "bbb/place", "bbb/public", "bbb/server", "bbb/sign", "bbb/xml", "proxy/reply"}},
	"bbb/service":             {ours: []string{"internal/atomicfile", "internal/downgrade", "internal/contain", "api", "bbb", "bbb/instance", "bbb/move", "bbb/callback", "bbb/control", "bbb/former", "bbb/load", "bbb/place", "bbb/recording", "bbb/server", "bbb/sign", "cluster", "cluster/peer", "state"}},
	"bbb/b3api":               {ours: []string{"internal/contain", "bbb/control", "bbb/load", "bbb/place", "bbb/recording", "bbb/server", "internal/auth", "state"}},
	"bbb/b3api/b3test":        {},
	"bbb/bbbtest":             {},
	"bbb/server":              {ours: []string{"internal/downgrade", "bbb/sign", "bbb/xml", "state"}},
	"bbb/sign":                {},
	"bbb/xml":                 {},
	"packaging/image":         {others: []string{"golang.org/x/crypto/x509roots/fallback"}},
	"packaging/licences":      {},
	"packaging/manual":        {},
	"test/explore":            {ours: []string{"api", "test/explore/plan"}, others: []string{"github.com/go-jose/go-jose/v4", "github.com/quic-go/quic-go", "golang.org/x/crypto", "golang.org/x/sys"}},
	"test/explore/plan":       {},
	"test/bench":              {ours: []string{"api", "state", "internal/flood", "internal/traffic", "test/population"}, others: []string{"golang.org/x/sys", "github.com/quic-go/quic-go", "github.com/vishvananda/netlink"}},
}

// noConsensus lists the packages that must not depend on Raft or gossip, even indirectly.
var noConsensus = []string{"state", "stats", "health", "proxy", "proxy/http1", "proxy/http2", "proxy/upstream", "proxy/balance", "proxy/route", "proxy/netpoll", "proxy/accesslog", "proxy/engine", "change", "httpapi", "api", "client", "bbb/b3api", "bbb/callback", "bbb/recording", "entry/vip", "entry/vip/gate", "entry/reach", "entry/dns", "entry/acme", "discover"}

type pkg struct {
	ImportPath, Dir, Doc string
	Standard             bool
	GoFiles, Imports     []string
	Deps                 []string

	TestGoFiles, XTestGoFiles []string
}

func list(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-e", "-json=ImportPath,Dir,Doc,Standard,GoFiles,Imports,Deps,TestGoFiles,XTestGoFiles", module+"...")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var pkgs []pkg
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		if len(p.GoFiles) > 0 {
			pkgs = append(pkgs, p)
		}
	}
}

func TestImports_followTheTable(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		r, ok := rules[name]
		if !ok {
			t.Errorf("package %s is missing from the import table in test/archtest", name)
			continue
		}
		for _, imp := range p.Imports {
			if short, ours := strings.CutPrefix(imp, module); ours {
				if !slices.Contains(r.ours, short) && !slices.Contains(r.ours, anyOurs) {
					t.Errorf("%s imports %s, which the table does not allow", name, short)
				}
			} else if first, _, _ := strings.Cut(imp, "/"); strings.Contains(first, ".") {
				if !slices.ContainsFunc(r.others, func(o string) bool { return imp == o || strings.HasPrefix(imp, o+"/") }) {
					t.Errorf("%s imports %s, which the table does not allow", name, imp)
				}
			}
		}
		if p.Doc == "" {
			t.Errorf("package %s has no package comment", name)
		}
		if slices.Contains(noConsensus, name) {
			for _, dep := range p.Deps {
				if strings.HasPrefix(dep, "github.com/hashicorp/raft") || strings.HasPrefix(dep, "github.com/hashicorp/memberlist") {
					t.Errorf("%s depends on %s; only the control plane may depend on Raft or gossip", name, dep)
				}
			}
		}
	}
}

// Packages in internal import only other internal packages, and no program imports test helpers, even if the table of
// allowed imports permits it.
func TestFolders(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		for _, dep := range p.Deps {
			dep, ours := strings.CutPrefix(dep, module)
			switch {
			case !ours:
			case strings.HasPrefix(name, "internal/") && !strings.HasPrefix(dep, "internal/"):
				t.Errorf("%s depends on %s; move it next to the feature that it belongs to", name, dep)
			case strings.HasPrefix(name, "cmd/") && strings.HasPrefix(dep, "test/"):
				t.Errorf("%s depends on %s, which is for tests only", name, dep)
			}
		}
	}
}

// The proxy engine must not import the packages that implement route actions, even if the table of allowed imports
// permits it.
func TestEngine_knowsNoAction(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		for _, banned := range []string{"proxy/action", "proxy/gzip"} {
			if strings.HasPrefix(p.ImportPath+"/", module+"proxy/engine/") && slices.Contains(p.Imports, module+banned) {
				t.Errorf("%s imports %s; use a hook of package action instead", p.ImportPath, banned)
			}
		}
	}
}

// Importing a package must have no side effects.
func TestNoInitFunctions(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		for _, file := range p.GoFiles {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, file), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range f.Decls {
				if fn, ok := isFunc(d); ok && fn == "init" {
					t.Errorf("%s/%s has an init function", p.ImportPath, file)
				}
			}
		}
	}
}
