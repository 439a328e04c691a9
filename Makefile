# lbnode. Needs Go 1.27, make, gcc (for the race detector) and git; everything else is fetched as Go modules.

# VERSION overrides the version in internal/buildinfo/VERSION.
LDFLAGS := -s -w -X github.com/lbnode/lbnode/internal/buildinfo.version=$(VERSION)
GO      ?= go
TOOL    := $(GO) tool -modfile=tools/go.mod
GOTEST  ?= $(GO) test
# KUBETEST is GOTEST as seen from the directory lbkube.
KUBETEST = $(patsubst scripts/%,../scripts/%,$(GOTEST))
# Tests skip vet, because make lint runs it.
TESTFLAGS := -count=1 -vet=off
# BIN has the binaries that explore, availability and test-kernels test.
BIN ?= $(CURDIR)/bin

# All targets compile with the same settings, so that they share the build cache. Only the race detector needs cgo.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath

.PHONY: all build build-faults run cross soak soak-pairs availability crowd lint fmt fuzz docs packages release site bench clean
.PHONY: lbkube test-lbkube conformance lint-js release-check test-advice test-apps test-containers test-install test-kernels test-manuals test-packages test-plain test-release
.PHONY: explore explore-replay last-release precompile test-seeds test-dashboard test-e2e-all test-race-all
.PHONY: test test-short test-smoke test-full test-heavy test-race test-race-serial test-e2e test-e2e-portable
.NOTPARALLEL:

all: build

build: ## build static binaries in bin/
	$(GO) build -buildvcs=auto -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...

build-faults: build ## build bin/faults/lbnode, which has the injected bugs of internal/fault
	$(GO) build -tags faults -ldflags '$(LDFLAGS)' -o bin/faults/ ./cmd/lbnode

lbkube: ## build bin/lbkube, which is a separate module so that lbnode does not depend on Kubernetes
	$(GO) build -C lbkube -buildvcs=auto -ldflags '$(LDFLAGS)' -o ../bin/ .

UNOPTIMIZED := -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w'
cross: ## check that the programs compile for macOS and Windows
	GOOS=darwin GOARCH=arm64 $(GO) build $(UNOPTIMIZED) ./cmd/...
	GOOS=windows GOARCH=amd64 $(GO) build $(UNOPTIMIZED) ./cmd/...

run: build ## run three nodes and sample backends on loopback, with traffic and a live table
	./bin/lbnode demo

# Each test target can also be run alone. Use make -k to see the failures of all of them.
test: test-short test-lbkube test-smoke ## run the short tests of every package and a few end-to-end tests
test-full: test test-e2e test-dashboard test-e2e-portable test-race test-race-serial test-heavy ## also run the slow tests, and the race detector on concurrent code

release-check: export REQUIRE_TEST_PROGRAMS := 1
release-check: TABLE :=
release-check: FOR := 1h
release-check: cross test-plain test-race-all test-e2e-all explore test-seeds test-advice test-manuals test-apps test-install test-release test-containers test-kernels availability conformance soak fuzz ## run what .ci/run leaves out; needs root and takes hours

# These packages test with real timers and are sensitive to CPU contention, so they run apart from the others under the race detector.
SERIAL := ./cluster/... ./entry/vip/gate ./entry/vip/guard
# These packages and tests are CPU-bound and do not test concurrency, so the race detector would only slow them down.
PLAIN := ./change/importer ./internal/manifest ./internal/password ./change/exposure ./proxy/admission
PLAIN_TESTS := TestLease_neverTwoHolders|TestLease_rules|TestGuards_everyReading|TestRoundTrip|TestJudge_simulation|TestJudge_quietSites
# These have little concurrency of their own, or none that the tests of ./node miss. make test runs them, and only
# test-race-all adds the race detector.
CALM := ./api ./change/... ./cmd/lbctl ./httpapi/... ./internal/btree ./internal/buildinfo ./internal/clientid ./packaging/... ./proxy/route ./state/... ./status/events ./test/...
CALM_TESTS := TestGuards_.*|TestSecrets_neverLeak|TestACME_keyTypes|TestReleased|TestJudge_affinity|TestRank_properties|Test(De|En)code_reference
# These take minutes under the race detector, which sees their code in shorter tests. Only test-race-all adds it.
# make test runs the first list, and test-heavy the second.
HEAVY_SHORT := TestProvider_(failsEverywhere|failingTarget|impairedHolder|successorFails)|TestQueueing|TestLate_.*Queue|TestTakeover_converges|TestKeeper_manyMembers|TestNetworks|TestStore_largeChanges|TestLeader_subsets
HEAVY_SHORT := $(HEAVY_SHORT)|TestProvider_(failover|muteSuccessor|stopWithoutSuccessor|withoutFilter)|TestKeeper_(impaired|impairmentFlaps|failback)|TestLengths_.*|TestLease_stretches
HEAVY_SHORT := $(HEAVY_SHORT)|TestQueue_keepsTheCapacity|TestConformance_fewLeftOfMany|TestPortable_behaves
HEAVY_LONG := TestCluster_(flappingBackendsCostFewEntries|probesBeginTogether)|TestScale_hundredNodes|TestDrain_nothingStartsAfterApplied|TestEngine_h2spec|TestPortable_behavesByH2
HEAVY_LONG := $(HEAVY_LONG)|TestEngine_behaves(ByH3|OverTLS|BeforeTLS|BeforeH2)
# These repeat the engine's suite for HTTP/2 without TLS. Only test-race-all runs them.
H2C_SUITES := TestEngine_behavesByH2C|TestEngine_behavesBeforeH2C
# except lists all packages but the given ones.
except = $$($(GO) list ./... | grep -vxF "$$($(GO) list $(1))")

test-short:
	$(GOTEST) $(TESTFLAGS) -short -p 3 -timeout 10m $(call except,./test/e2e)

test-lbkube:
	cd lbkube && $(KUBETEST) $(TESTFLAGS) -timeout 10m ./...

test-smoke: build
	$(GOTEST) $(TESTFLAGS) -short -parallel 3 -timeout 10m ./test/e2e -e2e.bin '$(CURDIR)/bin'

test-plain: ## run the simulations at full size, of which make test runs a sample
	$(GOTEST) $(TESTFLAGS) -timeout 10m $(PLAIN) ./proxy/balance ./proxy/gzip
	$(GOTEST) $(TESTFLAGS) -timeout 10m -run '^($(PLAIN_TESTS)|TestInvalidDocuments_costLittle)$$' ./entry/vip ./httpapi ./proxy ./rollout

test-heavy:
	$(GOTEST) $(TESTFLAGS) -p 3 -timeout 10m -run '^($(HEAVY_LONG))$$' ./health ./node ./proxy/engine

test-race:
	CGO_ENABLED=1 $(GOTEST) $(TESTFLAGS) -race -p 3 -timeout 20m -skip '^($(PLAIN_TESTS)|$(CALM_TESTS)|$(HEAVY_SHORT)|$(HEAVY_LONG)|$(H2C_SUITES))$$' $(call except,$(SERIAL) $(PLAIN) $(CALM))

test-race-serial:
	CGO_ENABLED=1 $(GOTEST) $(TESTFLAGS) -race -p 2 -timeout 20m -skip '^TestSoak_' $(SERIAL)

test-race-all: ## run the race detector also where test-full does not
	CGO_ENABLED=1 $(GOTEST) $(TESTFLAGS) -race -timeout 20m -skip '^($(PLAIN_TESTS))$$' $(call except,./test/e2e $(SERIAL) $(PLAIN))
	CGO_ENABLED=1 $(GOTEST) $(TESTFLAGS) -race -timeout 20m -run '^TestSoak_' ./cluster
	cd lbkube && CGO_ENABLED=1 $(KUBETEST) $(TESTFLAGS) -race -timeout 20m ./controller

# Only test-e2e-all runs these long scenarios, and the tests that need a release before the last one. Shorter tests or
# explore-replay cover their features.
LONG_E2E := ^Test(Advice_flood|HandshakeStorm_.*|Mixed_.*|Outcomes|Overload_swarm|Scale_memoryCap|VIP_impairedHolder)$$|^TestLoginInFirefox$$|^TestAnsible_clusterKey$$/^(first|rotated)
LONG_E2E := $(LONG_E2E)|^Test(Operator|Operator_sites|Soak|Story|Availability_serviceReturns|Remove_forcedAndBack|Verdict_harmlessChanges)$$
LONG_E2E := $(LONG_E2E)|^Test(Demo_floodEndsAndCleansUp|Netns_sharedLimit|SlowPeers_kernelQueues|Outages_everyLostURLIsNamed)$$
LONG_E2E := $(LONG_E2E)|^TestAdvice$$/^(cluster|configuration|invite|node|outage|pools|services)$$
test-e2e: build
	$(GOTEST) $(TESTFLAGS) -parallel 5 -timeout 30m -skip '^TestPackages|^TestDashboard$$|$(LONG_E2E)' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.last-release -import.configs 10

# Browsers compute instead of waiting, so fewer run at once.
test-dashboard: build
	$(GOTEST) $(TESTFLAGS) -parallel 3 -timeout 15m -run '^TestDashboard$$' ./test/e2e -e2e.bin '$(CURDIR)/bin'

test-e2e-all: build ## run the end-to-end tests with the long scenarios and all earlier releases
	$(GOTEST) $(TESTFLAGS) -parallel 3 -timeout 60m -skip '^TestPackages' ./test/e2e -e2e.bin '$(CURDIR)/bin'

# COMPILE fills the build cache with packages and their tests, and links nothing.
COMPILE = list -export -deps -f '{{""}}'
precompile: last-release ## compile what the steps of .ci/run need, in their order
	$(GO) $(COMPILE) -tags faults ./cmd/lbnode
	CGO_ENABLED=1 $(GO) $(COMPILE) -test -race $(call except,$(PLAIN) $(CALM))
	$(GO) $(COMPILE) -test ./...
	$(GO) -C lbkube $(COMPILE) -test ./...
	$(GO) tool -modfile=tools/nfpm/go.mod -n nfpm >/dev/null
	$(TOOL) -n golangci-lint >/dev/null

test-packages: export FORMATS := deb
test-packages: build packages ## install the Debian packages and the image in private namespaces, and run the tutorial; needs root
	$(GOTEST) $(TESTFLAGS) -parallel 3 -timeout 15m -run '^TestPackages' ./test/e2e -e2e.bin '$(CURDIR)/bin'

test-advice: build ## follow the fixes of the findings that take minutes to appear or to end
	$(GOTEST) $(TESTFLAGS) -parallel 3 -timeout 15m -run '^TestAdvice$$/^slow' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.slow-advice

test-manuals: build ## run the manuals of the last two releases against this tree, with their lbctl and with this one
	$(GOTEST) $(TESTFLAGS) -parallel 3 -timeout 90m -run '^TestReleasedManuals$$' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.manuals

test-apps: build ## run real applications behind lbnode
	GO=$(GO) scripts/test-apps

bin/debian.tar:
	mmdebstrap --format=tar --include=systemd-sysv,dbus,curl,ca-certificates stable $@.new
	mv $@.new $@

test-install: build packages bin/debian.tar ## follow the installation guide on hosts with systemd; needs root and systemd-nspawn
	$(GOTEST) $(TESTFLAGS) -timeout 30m -run '^Test(Install|FirstWeek)' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.debian '$(CURDIR)/bin/debian.tar'

test-release: build bin/debian.tar ## build a release of HEAD twice, then install and upgrade from its repositories; needs root and systemd-nspawn
	GO=$(GO) scripts/release-twice bin/test-release
	$(GOTEST) $(TESTFLAGS) -timeout 15m -run '^TestRepositories$$' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.debian '$(CURDIR)/bin/debian.tar' -e2e.release '$(CURDIR)/bin/test-release'

ENGINE ?= dockerd
test-containers: build packages ## test labels with private instances of ENGINE, and the Compose example on the engine at DOCKER_HOST; needs root
	$(GOTEST) $(TESTFLAGS) -timeout 30m -run '^Test(Containers|Examples_compose)$$' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.containers $(ENGINE) \
		-e2e.docker "$${DOCKER_HOST:?set it to the address of a Docker engine for the Compose example}"

# These tests also run with --engine portable, which is not the default on Linux. TestPortable in proxy/engine covers its behavior in detail.
PORTABLE := ^Test(BadInput|BBB_playback|Balance_|Drain_lifecycle|Health_backendKilled|Restart_sigterm|Restart_drainTimeout|Fence_)
test-e2e-portable: build
	$(GOTEST) $(TESTFLAGS) -parallel 3 -timeout 10m -run '$(PORTABLE)' ./test/e2e -e2e.bin '$(CURDIR)/bin' -e2e.engine portable

last-release: ## build lbnode and lbctl of the last release in bin/releases/VERSION
	GO=$(GO) scripts/build-release

# SEEDS is a range such as 1-20, and PLANS lists saved plans. Without them, explore runs the stories, and new seeds for the duration FOR.
FOR ?= $(if $(SEEDS)$(PLANS),,10m)
EXPLORE = previous=$$(GO=$(GO) scripts/build-release) && $(GO) run ./test/explore -bin '$(abspath $(BIN))' -previous "$$previous"
explore: build ## run random operations and faults under traffic, and save failing plans in bin/explore; needs root, ip and nft
	$(EXPLORE) $(if $(FOR),-stories -for $(FOR)) $(if $(SEEDS),-seeds $(SEEDS)) $(EXPLOREFLAGS) $(PLANS)

explore-replay: build ## replay the saved plans and the fixed seeds of explore
	$(EXPLORE) -fixed $(EXPLOREFLAGS)

test-seeds: ## run the other random tests with new seeds
	GO=$(GO) scripts/new-seeds

SOAK_SECONDS ?= 600
SOAK_SEED ?= $(shell date +%s)
# Most e2e tests need the whole machine and have a fixed length, about an hour in total. Of those that last
# SOAK_SECONDS, one runs alone, and the others three at a time.
soak: build-faults ## inject network, disk, process and membership faults into in-process and real clusters, for SOAK_SECONDS each
	@echo "SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED)"
	SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED) $(GO) test $(TESTFLAGS) -v -timeout $$((2*$(SOAK_SECONDS)+900))s -p 1 -run '^TestSoak' ./cluster ./health
	SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED) $(GO) test $(TESTFLAGS) -v -timeout $$((3*$(SOAK_SECONDS)+7200))s -parallel 3 -run '^TestSoak' ./test/e2e -e2e.bin '$(CURDIR)/bin'

soak-pairs: build-faults ## run only the part of soak that combines the faults of make availability; needs root
	SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED) $(GO) test $(TESTFLAGS) -v -timeout $$(($(SOAK_SECONDS)+900))s -run '^TestSoak_faultPairs$$' ./test/e2e -e2e.bin '$(CURDIR)/bin' $(E2EFLAGS)

# SCENARIOS is a regular expression. Only a run of all scenarios with this tree's binaries updates the manual.
SCENARIOS ?= .
TABLE = $(if $(filter-out . $(CURDIR)/bin,$(SCENARIOS) $(BIN)),,$(CURDIR)/docs/internals/reliability.md)
availability: build-faults ## measure outages alongside keepalived with HAProxy, and update docs/internals/reliability.md; needs root
	$(GO) test $(TESTFLAGS) -v -timeout 100m -run '^TestAvailability$$' ./test/e2e -e2e.bin '$(abspath $(BIN))' -e2e.availability '$(SCENARIOS)' -e2e.table '$(TABLE)' $(E2EFLAGS)

# KERNELS lists Debian releases. Delete bin/kernels to get their newest kernels.
KERNELS ?= bullseye bookworm trixie
test-kernels: build ## test the eBPF filter, a planned move, files, disk faults and memory limits on Debian's kernels; needs qemu
	scripts/fetch-kernels bin/kernels $(KERNELS)
	$(GO) test -vet=off -ldflags '-s -w' -c -o bin/kernels/gate.test ./entry/vip/gate
	$(GO) test $(TESTFLAGS) -v -timeout 90m -run '^TestKernels$$' ./test/kernels -kernels.dir '$(CURDIR)/bin/kernels' -kernels.releases '$(KERNELS)' -kernels.bin '$(abspath $(BIN))' $(KERNELFLAGS)

conformance: ## run the Gateway API conformance suite and other tests of lbkube against a real Kubernetes API server; needs root
	GO=$(GO) scripts/conformance $(CONFORMANCEFLAGS)

crowd: ## simulate 100,000 attendees on 300 BigBlueButton servers (see docs/bigbluebutton/setup.md)
	$(GO) test -count=1 -v -timeout 15m -run '^TestCrowd' ./test/e2e -e2e.crowd=100000

lint: ## check formatting and run static analysis, which includes go vet and covers the tests
	$(TOOL) golangci-lint run ./...
	linter=$$($(TOOL) -n golangci-lint) && cd lbkube && "$$linter" run ./...

lint-js: ## lint and type-check the JavaScript files; needs npm
	scripts/lint-js

fmt:
	$(TOOL) gofumpt -w .

FUZZTIME ?= 10s
fuzz: ## run every fuzz target for FUZZTIME, and three times if its package has changed since the last release
	GO=$(GO) scripts/fuzz $(FUZZTIME)

docs: ## regenerate the generated pages in docs/
	GO=$(GO) scripts/docs

packages: ## build deb and rpm packages and a container image in dist/, for this machine or for ARCHS (see docs/guides/install.md)
	GO=$(GO) ARCHS="$${ARCHS:-$$($(GO) env GOHOSTARCH)}" scripts/release packages images

release: ## build signed repositories, archives and the manual in dist/; needs VERSION and SIGNING_KEY (see docs/internals/releasing.md)
	GO=$(GO) scripts/release-site

site: ## build only the manual's web pages, in bin/site
	scripts/release-manual bin/site

bench: build ## benchmark against other proxies and the last release, and update the tables in docs/
	previous=$$(GO=$(GO) scripts/build-release) && $(GO) run ./test/bench -before "$$previous/lbnode" $(BENCHFLAGS)

clean:
	rm -rf bin dist test/bench/run
