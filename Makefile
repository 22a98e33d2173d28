# onebaton: `make help` lists the targets.
# In a pipeline: make bake VERSION=7.4 && make rollout VERSION=7.4 CONFIG=cluster.yaml

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
# Many CI images set this, and each of the hundreds of commands that the tests start would then
# recompile the whole package.
unexport PYTHONDONTWRITEBYTECODE

CONFIG ?= $(or $(ONEBATON_CONFIG),cluster.yaml)
VERSION ?=
ACCEPT ?=
PLAN ?=
MARKDOWN ?=
YES ?=
CHECK =
UNTIL ?=
AS ?=
TESTS = tests/real
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
ONEBATON := $(BIN)/onebaton
SETUP := scripts/setup.sh
# Tools that Debian lacks are installed here. A tool that is already on PATH takes precedence.
TOOLS := .cache/tools
# Plain `su` keeps the PATH of an ordinary user.
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin:$(CURDIR)/$(TOOLS)/bin
export PYTHON VENV TOOLS

args = --config $(CONFIG) $(if $(VERSION),--version $(VERSION))
# Tables that may lose rows in a cut-over, by name.
losses = $(foreach table,$(ACCEPT),--accept-loss $(table))

until = $(if $(UNTIL),--until $(UNTIL))
planned = $(if $(PLAN),--plan $(PLAN))
# make's own default of AS is the assembler, `as`.
approver = $(if $(filter-out default,$(origin AS)),$(AS))
is_on = $(filter-out 0 no false,$($(1)))
yes = $(if $(call is_on,YES),--yes)

# A variable that holds a command back must not be ignored: $(call only,VARIABLE,TARGETS)
only = $(if $(and $(findstring command,$(origin $(1))),$(call is_on,$(1))),\
    $(if $(filter $(2),$(MAKECMDGOALS)),,$(error $(1) is only for these targets: $(2))))
$(call only,CHECK,rollback)
$(call only,UNTIL,rollout continue)
$(call only,PLAN,plan rollout continue)

.PHONY: help setup check bake plan rehearse rollout continue rollback finalize status doctor drift \
    verify demo test test-faults test-kvm test-vm-host test-real test-schedules test-raft unit lint bench docs release \
    clean needs-python needs-operator needs-bake needs-demo needs-unit needs-lint needs-docs \
    needs-release lock test-zones test-nodes test-platforms test-tools test-demo
# Two installations must not run at once.
.NOTPARALLEL:

help: ## Show this help
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

setup: ## Install everything for development and tests (other targets install what they need)
	@$(SETUP) tests
	@$(SETUP) python dev

lock: ## Update requirements.lock to the newest Python packages
	@$(SETUP) lock

needs-python:
	@$(SETUP) python

needs-operator: needs-python
	@$(SETUP) operator $(CONFIG)

needs-bake: needs-python
	@$(SETUP) operator $(CONFIG) bake

needs-demo: needs-python
	@$(SETUP) demo

# Python packages only, so these need no root.
needs-unit needs-lint needs-docs needs-release:
	@$(SETUP) python $(@:needs-%=%)

bake: needs-bake ## Bake an image (VERSION=7.4 CONFIG=cluster.yaml)
	@$(ONEBATON) bake $(args)

check: needs-operator ## Validate the configuration (CONFIG=cluster.yaml)
	@$(ONEBATON) config check $(args)

# With PLAN the goal is to write the plan, so pending changes (status 3) are a success.
plan: needs-operator ## Show the rollout plan; status 3 if changes are pending (PLAN=plan.json MARKDOWN=plan.md)
	@$(ONEBATON) plan $(args) $(losses) $(if $(PLAN),--out $(PLAN)) $(if $(MARKDOWN),--markdown $(MARKDOWN)) \
	    $(if $(PLAN),|| [ $$? -eq 3 ])

rehearse: needs-operator ## Rehearse a schema migration on a copy of the database (ACCEPT="document_pool …")
	@$(ONEBATON) rehearse $(args) $(losses)

rollout: needs-operator ## Upgrade the zone to the image (VERSION=… CONFIG=… UNTIL=stage PLAN=plan.json)
	@$(ONEBATON) rollout $(args) $(losses) $(until) $(planned) $(yes)

continue: needs-operator ## Approve the pending stage and resume the rollout (AS=name)
	@$(ONEBATON) continue $(args) $(losses) $(until) $(planned) $(if $(approver),--as "$(approver)")

rollback: needs-operator ## Roll back the last cut-over (YES=1 skips the prompt, CHECK=1 only checks)
	@$(ONEBATON) rollback --config $(CONFIG) $(losses) $(yes) $(if $(call is_on,CHECK),--check)

finalize: needs-operator ## Destroy the old generation that a cut-over kept (YES=1 skips the prompt)
	@$(ONEBATON) finalize --config $(CONFIG) $(losses) $(yes)

status: needs-operator ## Show the zone and its nodes
	@$(ONEBATON) status --config $(CONFIG)

doctor: needs-operator ## Check that the zone is ready for a rollout; status 4 if it is not
	@$(ONEBATON) doctor $(args) $(losses)

drift: needs-operator ## Compare the zone with its configuration; status 3 on drift
	@$(ONEBATON) drift $(args)

verify: needs-operator ## Check that the cloud works; status 1 if it does not
	@$(ONEBATON) verify --config $(CONFIG) $(losses)

demo: needs-demo ## Run a rolling upgrade under write load, in containers with a stand-in for OpenNebula
	@$(BIN)/python -m tests.e2e.demo

lint: needs-lint ## Run ruff, mypy --strict, import-linter and shellcheck
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@MYPYPATH=cli $(BIN)/mypy -p onebaton
	@cd cli && ../$(BIN)/lint-imports ../pyproject.toml
	@find .ci cli examples packer scripts terraform templates tests \( -name '*.sh' -o -path .ci/run \) \
	    -exec $(BIN)/shellcheck --severity=warning --external-sources --source-path=SCRIPTDIR {} +

unit: needs-unit ## Run the unit tests (Python only, no root)
	@$(BIN)/pytest tests/unit -q -n 2 --no-loadscope-reorder

SEEDS ?= 0:20000
test-schedules: needs-unit ## Run simulated rollouts with injected faults (SEEDS=first:last)
	@$(BIN)/python -m tests.simulation --seeds $(SEEDS)
	@$(BIN)/python -m tests.simulation --seeds $(SEEDS) --federated

test-raft: needs-unit ## Run the supervisor against a model of oned's Raft, with injected faults (SEEDS=first:last)
	@$(BIN)/python -m tests.raft --seeds $(SEEDS)

MAIN_PATH = tests/e2e/test_main_path.py
NODE_TESTS = tests/integration tests/standin
# Checks the AWS calls that the other tests of the platforms have recorded, so it runs after them.
PERMISSIONS = tests/platforms/test_rights.py

USUAL = -m "not long" --no-loadscope-reorder --durations 10 --durations-min 20
PARTS = .cache/test-parts/$@
# $(call part,NAME,ARGUMENTS): one run of pytest. A failure does not stop the next part.
part = $(BIN)/pytest $(2) | tee $(PARTS)/$(1) || touch $(PARTS)/failed
# Prints the failures and the last line of each part, then the totals.
SUMMARY = /^(FAILED|ERROR) tests/ { print } \
    /^=+ .* in [0-9.]+s/ { print; gsub(",", ""); for (i = 3; i < NF; i++) n[$$i] += $$(i - 1) } \
    END { print n["passed"] + 0 " passed, " n["failed"] + n["error"] + n["errors"] " failed" }
summarize = awk '$(SUMMARY)' $(PARTS)/*; test ! -e $(PARTS)/failed

# The zone has the machine to itself: its elections depend on timing.
test: setup lint ## Lint; unit, simulation, database and contract tests; one zone from adopt to a roll, with faults
	@rm -rf $(PARTS) && mkdir -p $(PARTS)
	@$(call part,unit,tests/simulation tests/raft tests/database tests/unit -n 2 $(USUAL))
	@$(call part,contract,tests/contract -n 3 $(USUAL))
	@$(call part,zone,$(MAIN_PATH) $(USUAL))
	@$(summarize)

# On two cores, a third zone would slow all of them down.
test-zones: setup ## Test the other commands on whole zones, and their refusals
	@$(BIN)/pytest tests/e2e --ignore=$(MAIN_PATH) -n 2 $(USUAL)

# These spend half of their time waiting, so three run at once.
test-nodes: setup ## Test the scripts on nodes and hypervisors, and the stand-in
	@$(BIN)/pytest $(NODE_TESTS) -n 3 $(USUAL)

test-platforms: setup ## Test Packer, Terraform and S3 with podman, libvirt and a mock of AWS
	@rm -rf .cache/aws-calls
	@$(BIN)/pytest tests/platforms --ignore=$(PERMISSIONS) -n 3 $(USUAL)
	@$(BIN)/pytest $(PERMISSIONS)

test-tools: setup ## Test the pipelines, restic, the HTML report, the manual's site and the wheel
	@$(BIN)/pytest tests/tools -n 2 $(USUAL)

test-demo: demo ## Run the demo, and then destroy its zone
	@$(ONEBATON) destroy --yes --config .cache/demo/cluster.yaml

test-faults: setup ## Inject real faults into two local zones, then run the tests marked `long`
	@$(SETUP) runners
	@rm -rf $(PARTS) && mkdir -p $(PARTS)
	@$(call part,faults,tests/faults -n 2 --durations 0 --durations-min 20)
	@$(call part,long,tests/e2e tests/contract $(NODE_TESTS) tests/database tests/platforms tests/tools -m long -n 2 --no-loadscope-reorder --durations 0 --durations-min 20)
	@$(summarize)

test-kvm: setup ## Upgrade three emulated virtual machines on two libvirt hosts; not part of any other target
	@$(BIN)/pytest tests/kvm --exitfirst --verbose --capture=no --durations 0 --durations-min 20

test-vm-host: setup ## Run a node on an emulated server with its own kernel; not part of any other target
	@$(BIN)/pytest tests/vm_host --exitfirst --verbose --capture=no --durations 0 --durations-min 20

# The tests share one zone, so the first failure ends the run.
test-real: setup ## Run the acceptance suite on real OpenNebula packages (ONEBATON_REPO=directory or URL, TESTS=files)
	@$(BIN)/python -m tests.real.packages
	@$(SETUP) runners
	@$(SETUP) mysql
	@$(SETUP) seaweedfs
	@$(BIN)/pytest $(TESTS) --exitfirst --verbose --durations 0 --durations-min 20

bench: setup ## Run the benchmarks
	@for bench in tests/bench/bench_*.py; do \
	    $(BIN)/python -m "tests.bench.$$(basename "$$bench" .py)"; done

docs: needs-docs ## Update docs/settings.md, and build the documentation site in .cache/site; fails on a broken link
	@$(BIN)/python docs/settings.py > docs/settings.md
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict
	@echo "built: .cache/site/index.html"

DIST ?= dist
release: export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)
release: needs-release ## Build the wheel, the sdist and their checksums in dist/
	@rm -rf $(DIST)
	@$(BIN)/hatchling build --directory $(DIST)
	@cd $(DIST) && sha256sum -- *.whl *.tar.gz | tee SHA256SUMS

clean: ## Remove the demo's machines, installed tools and build output
	@$(SETUP) clean
	@rm -rf $(VENV) .cache dist .pytest_cache .mypy_cache .ruff_cache .hypothesis .import_linter_cache
