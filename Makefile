# CONTRIBUTING.md describes the targets and what they need.

GO          ?= go
FUZZTIME    ?= 1s
FUZZWIRE    ?= 12s
CHURN       ?= 3m
SOAK        ?= 2h
SOAKDIR     ?= soak
PREFIX      ?= /usr/local
DIST        ?= dist
PYTHON      ?= $(shell command -v python3-sdk || echo python3)
NPM         ?= npm
PLATFORMS   ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
NFPM        ?= GOGC=400 CGO_ENABLED=0 $(GO) run -trimpath github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
ACTIONLINT  := github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.9.0

# The packages with crash points, which only the tag compiles in.
FAILPOINTS = $$(grep -rl --include='*.go' '^//go:build failpoint' . | xargs -n1 dirname | sort -u)

.PHONY: run build install dist dist-node dist-python darwin deploy-test libraries sdk streams sdk-node-lint sdk-python-lint envoy-compare test no-race e2e-short e2e-race ci lint console-lint fuzz failpoint nextformat bolt mutants e2e compat churn sim ledger jepsen selftest soak stability bench-smoke bench-peers bench profile clients clients-ci

# Three nodes on this machine, until Ctrl-C.
run: build
	./bin/limitd local

build:
	$(GO) build -o bin/limitd ./cmd/limitd

RELEASE_BUILD = GOGC=400 CGO_ENABLED=0 $(GO) build -trimpath -ldflags=-s
# Not every shell expands the tilde in PREFIX=~/.local.
BINDIR = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX)/bin)

install:
	$(RELEASE_BUILD) -o bin/limitd ./cmd/limitd
	mkdir -p "$(BINDIR)"
	install -m 0755 bin/limitd "$(BINDIR)/limitd"

# Archives, Linux packages and checksums for PLATFORMS, in DIST.
dist: dist-node dist-python
	NFPM='$(NFPM)' RELEASE_BUILD='$(RELEASE_BUILD)' deploy/dist.sh "$(DIST)" $(PLATFORMS)

# The npm tarball of sdk/node, in DIST. npm fetches the TypeScript compiler if it is not installed.
dist-node:
	@if $(NPM) --version >/dev/null 2>&1; then mkdir -p "$(DIST)" && out=$$(cd "$(DIST)" && pwd) && cd sdk/node && rm -rf dist && \
	$(NPM) run --silent prepare && $(NPM) pack --ignore-scripts --loglevel=warn --pack-destination "$$out"; \
	else echo "skipped the npm tarball: it needs Node.js and npm"; fi

# The wheel of sdk/python, in DIST.
dist-python:
	@if $(PYTHON) -c 'import hatchling, build.env' 2>/dev/null; then $(PYTHON) -m build --wheel --no-isolation --outdir "$(DIST)" sdk/python; \
	else echo "skipped the Python wheel: $(PYTHON) needs the packages build and hatchling"; fi

# Check that the binary compiles for macOS.
darwin:
	GOOS=darwin GOARCH=arm64 $(RELEASE_BUILD) -o /dev/null ./cmd/limitd

# The packages, the deployment guide, the gateway examples, the Helm chart, the alerts and the dashboard. Needs root.
deploy-test:
	$(GO) test -count=1 -timeout 20m -parallel 4 -run '^TestDeploy' ./e2e

# Compare the answers of the Envoy service with those of envoyproxy/ratelimit. Needs redis-server.
envoy-compare:
	$(GO) -C bench/peers/ratelimit build -o $(CURDIR)/bin/ratelimit github.com/envoyproxy/ratelimit/src/service_cmd
	$(GO) test -count=1 -v -run TestReference ./internal/api/envoy -reference $(CURDIR)/bin/ratelimit

# Unmodified rate-limit libraries, and clients in cluster and Sentinel mode.
libraries:
	cd e2e/libraries/node && npx tsc
	cd e2e/libraries/upstash && npx tsc
	mypy --strict --disable-error-code=import --cache-dir=/dev/null e2e/libraries/*.py
	cd e2e/libraries/go && $(GO) mod tidy -diff && $(GO) run $(STATICCHECK) ./...
	$(GO) test -count=1 -timeout 20m -run '^TestLibraries' ./e2e

# The scenarios of sdk/README.md on each client, installed outside the checkout.
sdk: sdk-node-lint sdk-python-lint
	$(GO) test -count=1 -timeout 20m -run '^TestSDK' ./e2e

# Streams through the LLM examples, with hang-ups and an outage, from SEED. Needs node22 and `npm ci --prefix examples/node`.
streams:
	$(GO) test -count=1 -timeout 20m -v -run '^TestStreams$$' ./e2e -stream-seed $(SEED)

# After `npm ci --prefix sdk/node`. TestSDKNode type-checks the tests and examples against the installed package.
sdk-node-lint:
	sdk/node/node_modules/.bin/tsc -p sdk/node --noEmit
	sdk/node/node_modules/.bin/oxlint --deny-warnings -D suspicious sdk/node/src e2e/sdk/node examples/node bench/sdk

sdk-python-lint:
	$(PYTHON) -m ruff check --no-cache --config sdk/python/pyproject.toml sdk/python e2e/sdk/python examples/python bench/sdk
	$(PYTHON) -m ruff format --no-cache --config sdk/python/pyproject.toml --diff sdk/python/src e2e/sdk/python examples/python bench/sdk
	$(PYTHON) -m mypy --cache-dir=/dev/null --config-file sdk/python/pyproject.toml --strict sdk/python/src

# The tests of the built binary that other targets run.
OWN_TARGET := ^Test(Release|Deploy|Libraries|SDK|Streams)

# Left to FULL=1: the tests of the benchmark, client and Jepsen harnesses, and the tests of the
# built binary that compile further programs or start hundreds of processes or connections.
HARNESSES := ^limitd/(bench|e2e/clients|jepsen)
HEAVY_E2E := ^Test(ACrashWhileA(Large)?Snapshot|RollingUpgradeUnderLoad|PagesRun|HostileClients|DamageOfAllNodes|DamagedFilesOfASingleNode|DamagedNodeUnderLoad)

# The race detector would only slow these down: the engine has one goroutine, and the others are
# parts of the Jepsen harness that run no server code in their own process, or one call at a time.
NO_RACE := /engine$$|^limitd/jepsen/(check|lab|ledger)

# The short form of the tests, which needs only Go. With FULL=1, the full form under the race
# detector, which needs gcc. The packages that mostly wait start first; `make lint` runs vet.
# -count=1: the test cache does not know the sources of the binaries that tests build.
# GOGC speeds up the compiler and the linker; the tests run without it.
test:
ifeq ($(FULL),1)
	$(GO) test -race -timeout 20m -parallel 4 $$($(GO) list -json=false ./... | grep -Ev '/e2e$$|$(NO_RACE)')
	$(MAKE) -j2 -Orecurse $(call timed,no-race e2e-short)
else
	GOGC=400 $(GO) test -exec 'env -u GOGC' -short -vet=off -count=1 -timeout 20m -p 3 -parallel 6 -skip '$(OWN_TARGET)|$(HEAVY_E2E)' \
		./e2e ./cluster/... $$($(GO) list -json=false ./... | grep -Ev '$(HARNESSES)') ./jepsen/check/model ./jepsen/sim ./jepsen/ledger
	@echo 'Passed. CONTRIBUTING.md says which tests this short form skips and how to run them.'
endif

no-race:
	$(GO) test -timeout 20m -p 3 $$($(GO) list -json=false ./... | grep -E '$(NO_RACE)')

# The short form of all tests of the built binary. The race detector would see only the tests.
# SKIP_E2E is a pattern of tests to leave out.
e2e-short:
	$(GO) test -short -count=1 -timeout 20m -parallel 4 -skip "$(OWN_TARGET)$${SKIP_E2E:+|$$SKIP_E2E}" ./e2e

# Everything that `make test FULL=1` does not run. The suites that mostly wait share the
# machine. The suites that measure latency or need their processor time run alone.
ci:
	$(MAKE) -j2 -Orecurse $(call timed,bolt lint console-lint failpoint nextformat mutants darwin fuzz) FUZZWIRE=4s
	$(MAKE) -j1 $(call timed,jepsen e2e clients-ci sdk) SEEDS=8
	$(MAKE) -j2 -Orecurse $(call timed,deploy-test churn e2e-race streams) CHURN=1m
	$(MAKE) -j2 -Orecurse $(call timed,compat libraries)

# timed-TARGET makes TARGET and prints how long that took, also into the file TIMES.
TIMES ?= /dev/null
timed = $(addprefix timed-,$(1))
timed-%:
	@began=$$(date +%s); $(MAKE) --no-print-directory $*; code=$$?; \
	echo "$$(($$(date +%s) - began)) s: make $*$$([ $$code = 0 ] || echo ', which failed')" | tee -a "$(TIMES)"; exit $$code

lint:
	@unformatted=$$(gofmt -l .); test -z "$$unformatted" || { echo "gofmt these files:"; echo "$$unformatted"; exit 1; }
	$(GO) mod tidy -diff
	$(GO) vet ./...
	$(GO) vet -tags failpoint $(FAILPOINTS)
	$(GO) vet -tags nextformat ./...
	$(GO) vet -tags mutant ./...
	$(GO) vet -tags simdisk ./cluster/internal/logstore
	$(GO) -C e2e/clients/go mod tidy -diff
	$(GO) -C e2e/clients/go vet ./...
	$(GO) -C bench/sdk mod tidy -diff
	$(GO) -C bench/sdk vet ./...
	$(GO) run $(STATICCHECK) ./...
	$(GO) run $(STATICCHECK) -tags failpoint $(FAILPOINTS)
	cd e2e/clients/go && $(GO) run $(STATICCHECK) ./...
	cd bench/sdk && $(GO) run $(STATICCHECK) ./...
	$(GO) run $(ACTIONLINT) .github/workflows/*.yml
	GO=$(GO) .ci/vulncheck $(GOVULNCHECK)

# Types and lint of the console's scripts, after `npm ci --prefix internal/api/console`.
console-lint:
	npm run --silent --prefix internal/api/console check
	cd internal/api/console && for f in uPlot.iife.min.js uPlot.min.css; do cmp web/uplot/$$f node_modules/uplot/dist/$$f || exit; done

# A crash at each step that writes, in the packages that have such steps.
failpoint:
	$(GO) test -tags failpoint -run 'Crash|Failpoint' $(FAILPOINTS)

# The tests of a node with the other log store, bolt.
bolt:
	LIMITD_TEST_LOG_STORE=bolt $(GO) test -parallel 6 ./cluster/...

# The build whose formats are those that the next release might have.
nextformat:
	$(GO) test -tags nextformat ./fsm ./snapshot
	$(GO) test -tags nextformat -run 'Version|Newer|Read|Upgrade|SavedSnap' ./cluster/...

# Each known defect changes what it should, and the simulation finds those that show there.
mutants:
	$(GO) test -tags mutant -run 'Defect|Misspelled' $$(grep -rl --include='*_test.go' '^//go:build mutant' . | xargs -n1 dirname | sort -u)

# Each fuzz target for FUZZTIME, those of the wire for FUZZWIRE.
fuzz:
	GO=$(GO) .ci/fuzz $(FUZZTIME) $(FUZZWIRE)

# The tests of the built binary that have a short form, in their long one.
e2e:
	$(GO) test -count=1 -timeout 20m -parallel 6 -v -run "$$(.ci/longtests e2e)" -skip '^TestChurn$$|$(OWN_TARGET)' ./e2e

# Failover, all protocols, webhooks and regions, on nodes that are built with the race detector. Needs gcc.
RACE_E2E := ^Test(KillOfTheLeaderUnderLoad|CountSurvivesKillOfAll|AsyncOverEveryProtocol|MessagesReachEveryNode|WebhooksDeliverEveryEvent|ARemoteNode|PagesOnCallers)
e2e-race:
	$(GO) test -short -count=1 -timeout 20m -parallel 2 -run '$(RACE_E2E)' ./e2e -race-nodes

# Programs, exported Go names, data, backups, SDKs and a rolling upgrade from each release, built from Git history.
compat:
	$(GO) test -count=1 -parallel 6 -run '^TestRelease' ./e2e

# All membership operations in random order, with nodes killed meanwhile, for CHURN. It prints the seed that does it again.
churn:
	$(GO) test -count=1 -timeout 30m -v -run '^TestChurn$$' ./e2e -churn=$(CHURN)

# Whole clusters in virtual time: more than 200 minutes of it in about one, for seeds from SEED on.
SEED  ?= 1
SEEDS ?= 41
sim:
	$(GO) test -count=1 -tags failpoint ./jepsen/sim -run TestSeeds -seeds $(SEEDS) -seed $(SEED) -minutes 5 -workers 2
	$(GO) test -count=1 -tags failpoint ./jepsen/sim -run TestSeeds -regional all -seeds 2 -seed $(SEED) -minutes 1 -workers 2

# The invariants of docs/billing.md over months of cluster time, for seeds from SEED on.
STEPS ?= 300
ledger: SEEDS = 300
ledger:
	$(GO) test -count=1 -timeout 0 -v ./jepsen/ledger -seeds $(SEEDS) -seed $(SEED) -steps $(STEPS)

# Real processes in namespaces of their own, broken in every way and judged: about two
# minutes. As root, with nftables and iproute2. STORE=bolt selects the other log store.
jepsen: sim
	$(GO) run ./jepsen/cmd/jepsen ci -log-store '$(STORE)'

# Each known-bad build must be reported by the check that is for it.
selftest:
	$(GO) run ./jepsen/cmd/jepsen selftest

# Run after run for SOAK, with the ledger and the failing runs in SOAKDIR; it goes on after the last seed there.
soak:
	$(GO) run ./jepsen/cmd/jepsen soak -time $(SOAK) -dir $(SOAKDIR)
	$(GO) run ./jepsen/cmd/jepsen soak -summary -dir $(SOAKDIR)

# The rows of bench/README.md, against redis-server on this machine.
bench-smoke:
	$(GO) run ./bench/run

# Saturating load with snapshots for DURATION; fails on any election. NODEFLAGS are further flags of limitd serve.
DURATION ?= 10m
stability:
	$(GO) run ./bench/run -rows stability -duration $(DURATION) -node-flags '$(NODEFLAGS)'

# The modules of the servers that limitd is compared with: minutes, the first time, and so
# not a part of make lint.
bench-peers:
	$(GO) -C bench/peers mod tidy -diff
	$(GO) -C bench/peers/gubernator mod tidy -diff
	$(GO) -C bench/peers/ratelimit mod tidy -diff
	$(GO) -C bench/peers vet ./...
	cd bench/peers && $(GO) run $(STATICCHECK) ./...
	$(GO) -C bench/peers test ./...

# All rows, into bench/RESULTS.md and plots beside it: about 45 minutes, on an otherwise idle machine. The loads are a quarter as
# long as those of single rows, where that is enough; BENCHSCALE=1 for all of their length. BENCHFLAGS names
# programs for further rows, as bench/README.md says.
BENCHSCALE ?= 0.25
BENCHFLAGS ?=
bench: bench-peers
	$(GO) run ./bench/run -rows all -scale $(BENCHSCALE) -brief -results bench/RESULTS.md $(BENCHFLAGS)

# Profiles of the nodes under each workload, into PROFILES, and the top of each.
PROFILES ?= profiles
profile:
	$(GO) run ./bench/run -profiles $(PROFILES)

# Real Redis clients against three nodes that are broken under them, and the list
# of docs/clients.md. e2e/clients/README.md lists what must be installed.
clients:
	$(GO) run ./e2e/clients -write docs/clients.md

# The same with one kill of the leader, and no list.
clients-ci:
	$(GO) run ./e2e/clients -kills 1 -limit 60
