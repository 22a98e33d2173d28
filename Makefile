# onebaton: `make help` lists the targets.
# In a pipeline: make bake VERSION=7.4.0 && make rollout VERSION=7.4.0 CONFIG=cluster.yaml

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
# Many CI images set this. Each of the hundreds of commands that the tests start would then compile
# the whole package again.
unexport PYTHONDONTWRITEBYTECODE

CONFIG ?= cluster.yaml
VERSION ?=
ACCEPT ?=
PLAN ?=
MARKDOWN ?=
YES ?=
UNTIL ?=
AS ?=
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
ONEBATON := $(BIN)/onebaton
STAMP := $(VENV)/.installed

# What Debian 12 has. mariadb-server-core is the server without a service: tests run it.
PACKAGES := podman runc iptables containernetworking-plugins packer mmdebstrap \
            openssh-client zstd dpkg-dev python3-venv mariadb-server-core mariadb-client \
            python3-mysqldb busybox-static chromium git curl jq shellcheck tcpdump restic \
            libvirt-clients libvirt-daemon qemu-system-x86 qemu-utils e2fsprogs dosfstools \
            mtools syslinux syslinux-common fdisk systemd-boot-efi

args = --config $(CONFIG) $(if $(VERSION),--version $(VERSION))
# Tables that may lose rows in a cut-over, by name.
losses = $(foreach table,$(ACCEPT),--accept-loss $(table))

until = $(if $(UNTIL),--until $(UNTIL))

.PHONY: help programs setup check bake plan rehearse rollout continue rollback finalize status doctor drift verify demo test test-faults test-kvm test-real test-schedules unit lint bench docs release clean

help: ## Show this help
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

setup: programs $(STAMP) ## Install what is needed, by name; say what is missing

programs:
	@scripts/setup.sh programs

$(STAMP): pyproject.toml scripts/setup.sh
	@scripts/setup.sh packages $(PACKAGES)
	@scripts/setup.sh python $(PYTHON) $(VENV)
	@touch $@

bake: setup ## Bake an image            (VERSION=7.4.0 CONFIG=cluster.yaml)
	@$(ONEBATON) bake $(args)

check: setup ## Check the configuration        (CONFIG=cluster.yaml)
	@$(ONEBATON) config check $(args)

# With PLAN a plan that was written is what was asked for, whatever it holds.
plan: setup ## Show what a rollout would do; status 3 when there is something (PLAN=plan.json MARKDOWN=plan.md)
	@$(ONEBATON) plan $(args) $(losses) $(if $(PLAN),--out $(PLAN)) $(if $(MARKDOWN),--markdown $(MARKDOWN)) \
	    $(if $(PLAN),|| [ $$? -eq 3 ])

rehearse: setup ## Try a change of the schema on a copy (ACCEPT="document_pool …")
	@$(ONEBATON) rehearse $(args) $(losses)

rollout: setup ## Roll the zone onto the image (VERSION=… CONFIG=… UNTIL=stage; PLAN=plan.json: that plan and no other)
	@$(ONEBATON) rollout $(args) $(losses) $(until) $(if $(PLAN),--plan $(PLAN))

continue: setup ## Approve the stage that a rollout waits before, and go on (AS=name)
	@$(ONEBATON) continue $(args) $(losses) $(until) $(if $(AS),--as $(AS))

rollback: setup ## Take the last cut-over back (YES=1: do not ask)
	@$(ONEBATON) rollback --config $(CONFIG) $(if $(YES),--yes)

finalize: setup ## Give up the generation that a cut-over left (YES=1: do not ask)
	@$(ONEBATON) finalize --config $(CONFIG) $(if $(YES),--yes)

status: setup ## Show the zone and its nodes
	@$(ONEBATON) status --config $(CONFIG)

doctor: setup ## Is the zone fit for a rollout? Status 4 when it is not
	@$(ONEBATON) doctor $(args)

drift: setup ## Is everything as configured? Status 3 when it is not
	@$(ONEBATON) drift $(args)

verify: setup ## Does the cloud work? Status 1 when it does not
	@$(ONEBATON) verify --config $(CONFIG) $(losses)

demo: setup ## The main job on this machine: bake, bootstrap, roll under writes
	@$(BIN)/python -m tests.e2e.demo

lint: setup ## ruff, mypy --strict, import-linter, shellcheck
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@MYPYPATH=cli $(BIN)/mypy -p onebaton
	@cd cli && ../$(BIN)/lint-imports ../pyproject.toml
	@find cli packer scripts terraform templates tests -name '*.sh' \
	    -exec shellcheck --severity=warning --external-sources --source-path=SCRIPTDIR {} +

unit: setup ## The unit tests alone
	@$(BIN)/pytest tests/unit -q

SEEDS ?= 0:20000
test-schedules: setup ## Simulated rollouts with faults falling on them (SEEDS=first:last)
	@$(BIN)/python -m tests.simulation --seeds $(SEEDS)

# Whole zones run two at a time: on two cores a third makes all of them slow. The other tests with
# real programs wait for half of their time, so three run at once.
REAL = tests/contract tests/integration tests/standin
USUAL = -m "not long" --no-loadscope-reorder --durations 10 --durations-min 20
# Judges what the other tests asked of AWS, so it comes after them.
RIGHTS = tests/integration/test_rights.py
PARTS = .cache/test-parts
# $(call part,NAME,ARGUMENTS): one run of pytest. If it fails, the next part runs all the same.
part = $(BIN)/pytest $(2) | tee $(PARTS)/$(1) || touch $(PARTS)/failed
# What failed in any part, the closing line of each, and their sum.
TOLD = /^(FAILED|ERROR) tests/ { print } \
    /^=+ .* in [0-9.]+s/ { print; gsub(",", ""); for (i = 3; i < NF; i++) n[$$i] += $$(i - 1) } \
    END { print n["passed"] + 0 " passed, " n["failed"] + n["error"] + n["errors"] " failed" }
tell = awk '$(TOLD)' $(PARTS)/*; test ! -e $(PARTS)/failed

test: lint ## Lint, then all tests: unit, simulated, contract, integration, end to end
	@rm -rf .cache/aws-calls $(PARTS) && mkdir -p $(PARTS)
	@$(call part,unit,tests/unit tests/simulation -n 2 --no-loadscope-reorder)
	@$(call part,zones,tests/e2e -n 2 $(USUAL))
	@$(call part,real,$(REAL) --ignore $(RIGHTS) -n 3 $(USUAL))
	@$(call part,rights,$(RIGHTS))
	@$(tell)

test-faults: setup ## Real faults in two zones of this machine, then the tests that are too long for `make test`
	@rm -rf $(PARTS) && mkdir -p $(PARTS)
	@$(call part,faults,tests/faults -n 2 --durations 0 --durations-min 20)
	@$(call part,long,tests/e2e $(REAL) -m long -n 2 --no-loadscope-reorder --durations 0 --durations-min 20)
	@$(tell)

test-kvm: setup ## Roll a zone of three emulated virtual machines; no other target runs it
	@$(BIN)/pytest tests/kvm --capture=no

# The tests share one zone, so the first failure ends the run.
test-real: setup ## The acceptance suite on real OpenNebula packages (ONEBATON_REPO=directory or URL)
	@$(BIN)/python -m tests.real.packages
	@$(BIN)/pytest tests/real --exitfirst --verbose --durations 0 --durations-min 20

bench: setup ## Ratios measured in one run
	@for bench in tests/bench/bench_*.py; do \
	    $(BIN)/python -m "tests.bench.$$(basename "$$bench" .py)"; done

docs: setup ## Build the site in .cache/site; a broken link fails
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict --quiet
	@echo "built: .cache/site/index.html"

DIST ?= dist
release: export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)
release: setup ## Build wheel, sdist and their checksums in dist/
	@rm -rf $(DIST)
	@$(BIN)/hatchling build --directory $(DIST)
	@cd $(DIST) && sha256sum -- * | tee SHA256SUMS

clean: ## Remove the demo's machines and everything built here
	@scripts/setup.sh clean
	@rm -rf $(VENV) .cache dist .pytest_cache .mypy_cache .ruff_cache .hypothesis .import_linter_cache
