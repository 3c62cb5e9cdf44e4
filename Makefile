# CONTRIBUTING.md describes the tests and what they need.

GO          ?= go
PREFIX      ?= /usr/local
DIST        ?= dist
# The repository from which the packaged chart takes the image.
IMAGE       ?= limitd
PYTHON      ?= $(shell command -v python3-sdk || echo python3)
NPM         ?= npm
PLATFORMS   ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
NFPM        ?= $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

.PHONY: run build install dist dist-packages dist-lambda dist-image dist-chart dist-node dist-python test lint compat jepsen kubernetes completions sick mirror shards release-check nightly previous bench bench-failover bench-previous

# The builds and the tests have the same settings, so that they share compiled packages. To save time, the
# compiler writes no DWARF, and collects garbage only at a limit that keeps the build within 2 GB on two cores.
# It does not inline in large libraries that are not on the request path of a node or a proxy.
# The benchmarks do not use these settings.
NOT_INLINED = github.com/redis github.com/aws github.com/prometheus
COMPILING = build dist-packages dist-lambda dist-image references test test-full vet-darwin go-env
CGO_ENABLED ?= 0
$(COMPILING): export CGO_ENABLED := $(CGO_ENABLED)
$(COMPILING): export GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath -gcflags=all=-dwarf=false \
	$(foreach path,$(NOT_INLINED),'-gcflags=$(path)/...=-dwarf=false -l') '-toolexec=env GOGC=off GOMEMLIMIT=900MiB'
# The image has no C library.
RELEASE_BUILD = CGO_ENABLED=0 $(GO) build -ldflags=-s

# Three nodes on this machine, until Ctrl-C.
run: build
	./bin/limitd local --proxy

build:
	$(RELEASE_BUILD) -o bin/limitd ./cmd/limitd

# Those settings for a shell: eval "$(make -s go-env)"
.PHONY: go-env
go-env:
	@echo "export CGO_ENABLED=$$CGO_ENABLED GOFLAGS=\"$$GOFLAGS\""

# Not every shell expands the tilde in PREFIX=~/.local.
BINDIR = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX)/bin)

install: build
	mkdir -p "$(BINDIR)"
	install -m 0755 bin/limitd "$(BINDIR)/limitd"

# All files of a release and their checksums, in DIST. Each part also builds alone.
dist: dist-chart dist-node dist-python dist-image dist-lambda dist-packages
	$(DIST_SH) checksums

DIST_SH = DIST="$(DIST)" PLATFORMS='$(PLATFORMS)' IMAGE='$(IMAGE)' NFPM='$(NFPM)' RELEASE_BUILD='$(RELEASE_BUILD)' deploy/dist.sh

# The archives and Linux packages need only Go and Git. The image needs Buildah, the chart Helm, and the Lambda layers zip.
dist-packages dist-lambda dist-image dist-chart:
	$(DIST_SH) $(@:dist-%=%)

# The npm tarball of sdk/node. npm fetches the TypeScript compiler if it is not installed.
dist-node:
	mkdir -p "$(DIST)" && out=$$(cd "$(DIST)" && pwd) && cd sdk/node && rm -rf dist && \
	$(NPM) run --silent prepare && $(NPM) pack --ignore-scripts --loglevel=warn --pack-destination "$$out"

# The wheel of sdk/python. pip fetches hatchling.
dist-python:
	$(PYTHON) -m pip wheel --quiet --no-deps --wheel-dir "$(DIST)" ./sdk/python

# The manual as a site that works offline, in site/. It fails on a broken link.
.PHONY: docs
docs:
	@bin=$$(.ci/setup-docs) && PATH="$$bin:$$PATH" python3 docs/site/build.py

# The parts of the manual below <!-- generated -->. The same test fails while they are stale.
.PHONY: references
references:
	$(GO) test ./cmd/limitd -run '^TestReferences$$' -update

PACKAGES = $(patsubst limitd/%,./%,$(shell $(GO) list -e ./...))
HARNESSES = $(filter-out ./e2e/smoke ./proc/timeslice, \
	$(filter ./bench% ./e2e% ./jepsen% ./mutant ./proc% ./internal/testutil/%,$(PACKAGES)))
# The longest start first, so that none of them runs alone at the end.
PRODUCT = ./cluster ./resp ./internal/proxy $(filter-out $(HARNESSES),$(PACKAGES))
GOTEST = RAPID_SEED=1 $(GO) run ./internal/testutil/gotest -vet=off -p 3 -parallel 6

# The product's tests that need only Go, with few seeds and without the largest. They too collect garbage less often.
# Packages that have not changed are not run again.
test:
	@LIMITD_TEST_QUICK=1 GOGC=400 GOMEMLIMIT=600MiB $(GOTEST) -short $(PRODUCT)

# The same with all fixed seeds and sizes, and the tests of the harnesses, the manual and the planted defects.
.PHONY: test-full vet-darwin
test-full:
	@$(GOTEST) -count=1 -tags slow $(PRODUCT); product=$$?; $(GOTEST) -count=1 $(HARNESSES) && exit $$product

vet-darwin:
	@GOOS=darwin GOARCH=arm64 $(GO) vet $(PRODUCT)

# Single suites of .ci/suites, and the two tiers that follow .ci/run.
lint compat jepsen kubernetes completions sick mirror shards release-check nightly:
	@.ci/suites $@

# After a release: make next-version RELEASED=COMMIT NEXT=X.Y.Z
.PHONY: next-version
next-version:
	@.ci/next-version $(RELEASED) $(NEXT)

# The binary of the commit PREVIOUS, which is the last release.
PREVIOUS ?= 7a2178a
PREVIOUSBIN = bin/limitd-$(PREVIOUS)
previous:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	git archive -o "$$dir/source.tar" $(PREVIOUS) && tar -xf "$$dir/source.tar" -C "$$dir" && \
	$(GO) build -C "$$dir" -buildvcs=false -trimpath -o "$(CURDIR)/$(PREVIOUSBIN)" ./cmd/limitd

# All rows, into bench/RESULTS.md, on an otherwise idle machine. The loads are a quarter as long as those of
# single rows; BENCHSCALE=1 gives their full length. BENCHFLAGS has further flags of bench/run.
BENCHSCALE ?= 0.25
BENCHFLAGS ?=
bench: previous
	$(GO) run ./bench/run -rows all -scale $(BENCHSCALE) -brief -previous $(PREVIOUSBIN) -results bench/RESULTS.md $(BENCHFLAGS)

# limitd, Sentinel and Valkey Cluster through four faults, into bench/failover/README.md, which says what it needs.
FAILOVERFLAGS ?= -publish
bench-failover:
	LIMITD_TEST_REQUIRE_ALL=1 $(GO) test -vet=off -v -count=1 -timeout 90m -tags failover -run SideBySide ./bench/failover $(FAILOVERFLAGS)

# The pauses of this tree and of PREVIOUS, into bench/failover/PAUSES.md.
.PHONY: bench-pauses
bench-pauses: previous
	LIMITD_TEST_REQUIRE_ALL=1 $(GO) test -vet=off -v -count=1 -timeout 50m -tags failover -skip SideBySide ./bench/failover \
		-previous "$(CURDIR)/$(PREVIOUSBIN)" -rounds 20 $(FAILOVERFLAGS)

# Only the rows that compare this tree with PREVIOUS.
PREVIOUSROWS ?= previous
bench-previous: previous
	$(GO) run ./bench/run -rows $(PREVIOUSROWS) -previous $(PREVIOUSBIN) $(BENCHFLAGS)
