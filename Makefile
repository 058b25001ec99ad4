# `make demo` and `make test` need no other setup. They install their dependencies into .venv and .tools.
SHELL := /bin/bash
.DEFAULT_GOAL := help
# CEL has no build for Python 3.15 yet, so .python-version and this search prefer 3.14
PYTHON ?= $(shell for p in python3.14 python3 python3.15; do \
	$$p -c 'import sys; assert (3, 14) <= sys.version_info < (3, 16); print(sys.executable)' 2>/dev/null && break; done)
UV := $(or $(shell command -v uv 2>/dev/null),.tools/bin/uv)
BIN := .venv/bin
PYTEST := $(BIN)/pytest
WORKERS ?= 4
# without cached bytecode, every worker and every process that a test starts would recompile all modules
unexport PYTHONDONTWRITEBYTECODE
# `make test-real KUBERNETES=1.38.0` builds that version from its Go modules, instead of using conda-forge's
KUBERNETES :=
export SIMIAN_TEST_KUBERNETES := $(KUBERNETES)

# Hypothesis's plugin parses all our modules in each worker, so targets without property tests turn it off
NO_PROPERTIES := -p no:hypothesispytest
# `make test-slow test-real EXHAUSTIVE=0` omits the tests with that marker
OMITTED := $(if $(filter 0,$(EXHAUSTIVE)),and not exhaustive)

EVERYDAY := demo quick test test-slow test-real coverage check format lint docs site clean

.PHONY: help help-all demo quick test test-slow test-crash coverage test-real test-install test-node test-context test-lowest test-newest programs check format lint crash soak freezes mutants bench verdict latency monkeys packets fleet weaknesses cluster docs site screenshot lock image push release clean

help: ## list the everyday targets
	@for target in $(EVERYDAY); do awk -F ':.*## ' -v target=$$target '$$1 == target {printf "  %-12s%s\n", $$1, $$2}' Makefile; done
	@echo; echo '`make help-all` also lists the exhaustive tests, the measurements and the release steps.'

help-all: ## list all targets
	@awk -F ':.*## ' '/^##@ / {print "\n" substr($$0, 5)} /^[a-z-]+:.*## / {printf "  %-17s%s\n", $$1, $$2}' Makefile

.tools/bin/uv:
	@test -n "$(PYTHON)" || { echo "Python 3.14 or 3.15 is required on PATH"; exit 2; }
	@echo "installing uv into .tools ..."
	@$(PYTHON) -m venv .tools
	@.tools/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes -r tools/packaging/tools.txt

.venv/.ready: pyproject.toml uv.lock | $(filter .tools/%,$(UV))
	@test -n "$(PYTHON)" || { echo "Python 3.14 or 3.15 is required on PATH"; exit 2; }
	@echo "installing the locked dependencies into .venv ..."
	@$(UV) sync --locked --all-extras --compile-bytecode --python "$(PYTHON)" --no-python-downloads
	@$(BIN)/python -m compileall -q simian_army
	@touch $@

.venv/.demo: pyproject.toml uv.lock | $(filter .tools/%,$(UV))
	@test -n "$(PYTHON)" || { echo "Python 3.14 or 3.15 is required on PATH"; exit 2; }
	@echo "installing simian into .venv ..."
	@$(UV) sync --quiet --locked --no-dev --python "$(PYTHON)" --no-python-downloads
	@touch $@

##@ Try it

demo: $(if $(wildcard .venv/.ready),.venv/.ready,.venv/.demo) ## run the three monkeys and a test in a simulated cluster
	@$(BIN)/simian demo

cluster: .venv/.ready ## start a real control plane for experiments
	@$(BIN)/python -m tools.cluster

##@ Develop

check: lint test ## run `make lint` and `make test`

format: .venv/.ready ## sort the imports and format the code
	@$(BIN)/ruff check --quiet --fix-only . && $(BIN)/ruff format --quiet .

lint: .venv/.ready ## run ruff and the check for `a, b = x, y` on all code, mypy on the source, and the import contracts
	@$(BIN)/ruff check --quiet . && $(BIN)/ruff format --quiet --check .
	@$(BIN)/python -m tools.assignments
	@$(BIN)/mypy
	@$(BIN)/lint-imports

docs: .venv/.ready ## regenerate the tables in docs/ and the chart's data files from the code
	@$(BIN)/python -m tools.docs
	@$(BIN)/python -m tools.chart

site: .venv/.ready ## build the manual as a static site in build/site; any warning, such as a broken link, fails
	@$(BIN)/sphinx-build --quiet --fresh-env --fail-on-warning --nitpicky --conf-dir tools/docs --doctree-dir build/doctrees . build/site

screenshot: .venv/.ready ## generate the README's sample log, and the pictures of two reports and the console (needs chromium, poppler-utils, fonts-inter)
	@$(BIN)/python -m tools.docs.screenshot

clean: ## remove all generated files, except the cache of built test components
	rm -rf .venv .tools .mypy_cache .ruff_cache .pytest_cache .hypothesis dist build
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

##@ Test with Python alone

QUICK_TESTS := $(addprefix tests/,core engine measuring recovery results safety config/test_load.py released/test_offered.py) \
	$(patsubst %,tests/stories/%.py,chaos/test_flow chaos/test_held_faults guards/test_guards guards/test_halting recovery/test_crashes)
# collecting every test file to find these would take longer than running them
REGISTRY_TESTS = $(shell grep -rl --include='test_*.py' 'pytest.mark.registry' tests)

quick: .venv/.ready ## run the tests of registries and tables, the engine, the guards and recovery, in under a minute
	@$(PYTEST) -q $(NO_PROPERTIES) -m registry $(REGISTRY_TESTS)
	@$(PYTEST) -q -n $(WORKERS) --dist=worksteal $(NO_PROPERTIES) -m "not real and not slow and not registry" $(QUICK_TESTS)

test: .venv/.ready ## run the tests that need only Python, except the slow ones and the crash tests
	@$(PYTEST) -n $(WORKERS) --dist=worksteal $(NO_PROPERTIES) -m "not real and not crash and not slow"

# these tests wait for most of their time, so four workers would leave the cores partly idle
test-slow: WORKERS = 6
test-slow: .venv/.ready ## run the slow and exhaustive tests that need only Python
	@$(PYTEST) -n $(WORKERS) --dist=worksteal -m "slow and not real and not crash $(OMITTED)"

test-crash: .venv/.ready ## run a seeded slice of `make crash`
	@$(PYTEST) -n $(WORKERS) --dist=worksteal -m crash tests/crash

coverage: .venv/.ready ## report the branch coverage of test, test-slow and test-crash in build/coverage
	@$(BIN)/coverage erase
	@$(MAKE) --no-print-directory --keep-going --jobs=1 PYTEST="$(BIN)/coverage run $(PYTEST)" test test-slow test-crash; \
	status=$$?; $(BIN)/coverage combine --quiet && $(BIN)/coverage report && $(BIN)/coverage html && exit $$status

test-lowest: .venv/.ready ## run the demo with the lowest allowed version of each dependency
	@$(UV) venv --quiet --clear --python "$(PYTHON)" --no-python-downloads build/lowest
	@$(UV) pip install --quiet --python build/lowest --resolution lowest-direct -r pyproject.toml .
	@build/lowest/bin/simian demo

test-newest: .venv/.ready ## run the demo on Python 3.15
	@UV_PROJECT_ENVIRONMENT=build/newest $(UV) sync --quiet --locked --no-dev --python python3.15 --no-python-downloads
	@build/newest/bin/simian demo

##@ Test with real components

NODE_SLICE := tests/real/e2e/test_weaknesses_slice.py
INSTALL_TEST := tests/real/e2e/test_context.py

programs: .venv/.ready ## install and build the programs of test-real and test-install in advance
	@$(BIN)/python -m tools.cluster.build

# one worker serves the shared cluster, and most other real tests wait
test-real: WORKERS = 4
test-real: .venv/.ready ## run the tests that need a real control plane, PostgreSQL, Helm or Chromium (REAL=1 installs them as root)
	@$(PYTEST) -n $(WORKERS) --dist=loadgroup $(NO_PROPERTIES) -m "real and not node and not rollouts and not crash $(OMITTED)"

test-install: .venv/.ready ## install the chart on a real node, and run the three monkeys (as root)
	@REAL=1 $(PYTEST) $(NO_PROPERTIES) $(INSTALL_TEST)

# Two cores serve one node at a time, and a node runs until its pytest session ends.
test-node: .venv/.ready ## run the tests that CI omits, which need a real node, Argo Rollouts or Flagger (as root)
	@export REAL=1; status=0; \
	$(PYTEST) $(NO_PROPERTIES) -m rollouts || status=1; \
	$(PYTEST) $(NO_PROPERTIES) -m "node and not alone and not crash and not weaknesses" --ignore=$(INSTALL_TEST) || status=1; \
	$(PYTEST) $(NO_PROPERTIES) -m alone || status=1; \
	$(PYTEST) $(NODE_SLICE) || status=1; \
	$(PYTEST) $(NO_PROPERTIES) -m weaknesses --ignore=$(NODE_SLICE) && exit $$status

test-context: .venv/.ready ## install the chart in your own cluster, and run the three monkeys: make test-context CONTEXT=kind-try [IMAGE=...] [VALUES='{...}']
	@test -n "$(CONTEXT)" || { echo "name a kubectl context that the test may change: make test-context CONTEXT=kind-try"; exit 2; }
	@SIMIAN_TEST_CONTEXT='$(CONTEXT)' SIMIAN_TEST_IMAGE='$(IMAGE)' SIMIAN_TEST_VALUES='$(VALUES)' \
		$(PYTEST) $(NO_PROPERTIES) $(INSTALL_TEST)

##@ Test exhaustively

# crash tests mostly wait for heartbeats, deadlines and timeouts
crash: WORKERS = 8
crash: .venv/.ready ## kill an agent at every step, fail each of its API calls in every way, and run 1,500 random histories
	@SIMIAN_CRASH=all $(PYTEST) -n $(WORKERS) --dist=worksteal tests/crash

soak: .venv/.ready ## fuzz the guards with a million random scenarios, the parsers with random text, and verdicts with 20,000 histories, and try each probe in every place; SIMIAN_SEED repeats a run
	@export SIMIAN_SCENES=$${SIMIAN_SCENES:-1000000} SIMIAN_HISTORIES=$${SIMIAN_HISTORIES:-20000} SIMIAN_SEED=$${SIMIAN_SEED:-$$RANDOM$$RANDOM}; \
	echo "SIMIAN_SEED=$$SIMIAN_SEED"; $(PYTEST) -n $(WORKERS) -q -rP --timeout=0 \
	--hypothesis-profile=soak --hypothesis-seed="$$SIMIAN_SEED" \
	tests/safety/oracle/test_oracle.py::test_the_guards_and_the_oracle_agree tests/config/parsers \
	tests/histories/test_histories.py tests/histories/pods/test_pod_histories.py::test_verdicts_meet_the_criteria \
	tests/histories/holder tests/histories/calls
	@SIMIAN_ENTRY_POINTS=all $(PYTEST) -n $(WORKERS) -q tests/stories/gameday/test_same_probe.py

freezes: .venv/.ready ## run the measuring stories 20 times, or ROUNDS, with random three-second freezes; ONLY selects other tests
	@$(BIN)/python -m tools.freezes --parallel $(WORKERS) $(if $(ROUNDS),--rounds $(ROUNDS)) $(ONLY)

mutants: .venv/.ready ## flip each comparison in the guards and the calendar, and check that a test fails
	@WORKERS=$(WORKERS) $(BIN)/python -m tests.safety.mutants $(MODULES)

##@ Measure

bench: .venv/.ready ## run all benchmarks
	@for file in benchmarks/*.py; do echo "== $$file"; $(BIN)/python -m benchmarks.$$(basename $$file .py) || exit 1; done

verdict: .venv/.ready ## measure how long `simian test` takes; ONLY selects from node (as root), retest, parallel, dead, dead-parallel and worker
	@REAL=1 $(BIN)/python -m tests.features.resilience.time_to_verdict $(ONLY)

monkeys: .venv/.ready ## install the chart on real nodes, and compare each fault's verdict with what users felt (as root); ONLY selects scenarios
	@REAL=1 $(BIN)/python -m tests.real.monkeys $(ONLY) $(if $(RESULTS),--results '$(RESULTS)')

latency: .venv/.ready ## install the chart on a real node, and measure how latency reaches stock callers (as root); ONLY selects scenarios
	@REAL=1 $(BIN)/python -m tests.real.latency $(ONLY) $(if $(RESULTS),--results '$(RESULTS)')

packets: .venv/.ready ## run the injector in a virtual machine, and measure its delays (needs Debian on amd64); ONLY selects trials
	@$(BIN)/python -m tests.real.packets $(ONLY)

fleet: .venv/.ready ## install the chart on a real node, and run all four monkeys together (as root); MINUTES=60 sets the length
	@REAL=1 $(BIN)/python -m tests.real.fleet $(if $(MINUTES),--minutes '$(MINUTES)') $(if $(RESULTS),--results '$(RESULTS)')

WEAKNESSES = $(BIN)/python -m tools.weaknesses
# SERVICES=shutdown selects the repeated shutdown tests, SERVICES=demotion the real promotions, and no SERVICES selects everything
COMPARED = $(filter-out shutdown demotion,$(SERVICES))
COMPARES = $(if $(SERVICES),$(COMPARED),all)
REPEATS_SHUTDOWN = $(if $(SERVICES),$(filter shutdown,$(SERVICES)),all)
PROMOTES = $(if $(SERVICES),$(filter demotion,$(SERVICES)),all)
PROMOTION_OPTIONS = $(if $(filter 1,$(REFRESH)),--refresh) $(if $(RESULTS),--results '$(RESULTS)') $(if $(PARALLEL),--parallel $(PARALLEL))
SHUTDOWN_OPTIONS = $(if $(REPEATS),--repeats $(REPEATS)) $(if $(BUSY),--busy $(BUSY)) $(if $(PARALLEL),--parallel $(PARALLEL))
WEAKNESS_OPTIONS = --services $(COMPARED:%='%') $(if $(RESULTS),--results '$(RESULTS)')

weaknesses: .venv/.ready ## compare `simian test` with real failures on a real node (as root); REFRESH=1 observes those again
	@REAL=1 $(BIN)/python -m tests.real.cluster.stock_programs
	@$(if $(and $(COMPARES),$(filter 1,$(REFRESH))),$(WEAKNESSES) observe $(WEAKNESS_OPTIONS))
	@$(if $(COMPARES),$(WEAKNESSES) compare $(WEAKNESS_OPTIONS) $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(PARALLEL),--parallel $(PARALLEL)),true); status=$$?; \
	$(if $(PROMOTES),$(WEAKNESSES).promotions $(PROMOTION_OPTIONS),true) || status=1; \
	$(if $(REPEATS_SHUTDOWN),$(WEAKNESSES).busy_shutdown $(SHUTDOWN_OPTIONS),true) && exit $$status

##@ Release

IMAGE ?= simian-army:$(shell sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml)
ARCHIVE := dist/image.tar

lock: .venv/.ready ## lock the newest Debian packages for the image (needs apt, and Debian's keys)
	@$(BIN)/python -m tools.packaging.debian

image: .venv/.ready ## build the container image, without Docker, and load it into Docker or Podman if either is running
	@$(BIN)/python -m tools.packaging.image $(ARCHIVE) $(IMAGE)
	@for tool in docker podman; do ! $$tool info >/dev/null 2>&1 || exec $$tool load --input $(ARCHIVE); done

push: .venv/.ready ## build the image for amd64 and arm64, and push it: make push IMAGE=registry.example/team/simian-army:VERSION
	@[[ "$(IMAGE)" == */* ]] || { echo "specify your registry: make push IMAGE=registry.example/team/$(IMAGE)"; exit 2; }
	@command -v skopeo >/dev/null || { echo "skopeo is needed to push: install it with apt, dnf or brew"; exit 2; }
	@$(BIN)/python -m tools.packaging.image $(ARCHIVE) $(IMAGE) amd64 arm64
	@skopeo copy --all oci-archive:$(ARCHIVE) docker://$(IMAGE)

release: .venv/.ready ## build the release artifacts into dist/: make release VERSION=0.2.0
	@$(BIN)/python -m tools.packaging.release $(VERSION)
