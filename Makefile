# lbnode. Needs Go 1.26, make, gcc (for the race detector) and git; everything else is fetched as Go modules.

# VERSION overrides the version in internal/buildinfo/VERSION.
LDFLAGS := -s -w -X github.com/lbnode/lbnode/internal/buildinfo.version=$(VERSION)
GO      ?= go
TOOL    := $(GO) tool -modfile=tools/go.mod

.PHONY: all build run quick test soak crowd lint fmt fuzz docs packages release bench clean

all: build

build: ## the binaries, static, in bin/
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...

run: build ## three nodes and three sample backends on loopback, with traffic and a live table
	./bin/lbnode demo

quick: ## vet, and the tests that need neither a cluster nor whole engines
	$(GO) vet ./...
	$(GO) test $$($(GO) list ./... | grep -vE '/(e2e|cluster|node|proxy/engine|proxy/enginetest)$$')

# One package at a time: clusters under test keep their leader only as long as their nodes get the processor.
test: build ## all tests: units and in-process clusters with the race detector, then real processes
	$(GO) vet ./...
	$(GO) build -race ./...
	$(GO) test -race -p 1 -timeout 20m $$($(GO) list ./... | grep -v /e2e)
	$(GO) test -timeout 20m -count=1 ./e2e/...
	$(GO) test -timeout 10m -count=1 ./e2e/ -run '$(PORTABLE)' -e2e.engine portable

# What is run with net/http's engine too, which is not the default on Linux. Its behaviour in detail is in proxy/enginetest.
PORTABLE := ^Test(BadInput|Balance_|Drain_lifecycle|Health_backendKilled|Restart_sigterm|Restart_drainTimeout|Fence_)

SOAK_SECONDS ?= 600
SOAK_SEED ?= $(shell date +%s)
soak: ## clients on a cluster whose network, disks, processes and members fail, for SOAK_SECONDS each in one process and over real ones
	@echo "SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED)"
	SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED) $(GO) test -count=1 -v -timeout $$((2*$(SOAK_SECONDS)+900))s -run '^TestSoak' ./cluster ./health
	SOAK_SECONDS=$(SOAK_SECONDS) SOAK_SEED=$(SOAK_SEED) $(GO) test -count=1 -v -timeout $$(($(SOAK_SECONDS)+2400))s -run '^TestSoak' ./e2e

crowd: ## 100,000 simulated people on 300 simulated BigBlueButton servers; docs/bigbluebutton/setup.md has the figures
	$(GO) test -count=1 -v -timeout 15m -run '^TestCrowd' ./e2e -e2e.crowd=100000

lint: ## formatting and static analysis
	$(TOOL) golangci-lint run ./...

fmt:
	$(TOOL) gofumpt -w .

FUZZTIME ?= 10s
fuzz: ## every fuzz target for FUZZTIME
	GO=$(GO) scripts/fuzz $(FUZZTIME)

docs: ## the generated pages of docs/
	GO=$(GO) scripts/docs

packages: ## deb, rpm and container images for each platform, in dist/; docs/install.md
	GO=$(GO) scripts/release packages images

release: ## the same and archives, with their checksums
	GO=$(GO) scripts/release

bench: build ## the comparison with other proxies, into docs/performance.md
	$(GO) run ./bench $(BENCHFLAGS)

clean:
	rm -rf bin dist bench/run
