# The site: `make docs` builds it. docs/reference.py adds the pages that are generated from the code.
site_name: onebaton
site_description: Rolling upgrades for high-availability OpenNebula zones
site_dir: .cache/site
# So it can be read from a directory too, without a web server.
use_directory_urls: false
exclude_docs: '*.py*'
hooks: [docs/reference.py, docs/repository.py]
theme:
  name: material
  font: false  # those of the reader's machine: nothing is fetched from elsewhere
  icon: {logo: material/swap-horizontal-bold}
  features: [navigation.sections, navigation.footer, navigation.top, search.highlight, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Light}
extra_css: [site.css]
markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
validation: {omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn}
nav:
  - Overview: index.md
  - Start:
      - A worked upgrade: example.md
      - FAQ: faq.md
      - Requirements: requirements.md
      - Installation: install.md
      - Adopting a zone: adopt.md
      - Demo and new zones: start.md
      - Platforms: platforms.md
      - Podman hosts: podman.md
      - KVM hosts: kvm.md
      - Operating systems: images.md
      - AWS: aws.md
  - Upgrade:
      - Checklist: upgrade-day.md
      - Without internet access: offline.md
      - VMs, templates and services: workloads.md
      - Inventory: inventory.md
      - Cron jobs and timers: jobs.md
      - Firewall: firewall.md
      - Rolling upgrades: roll.md
      - Schema upgrades: cut-over.md
      - Rollback: rollback.md
      - From a single front-end: single.md
      - Federations: federation.md
      - Hypervisors: hypervisors.md
      - Stages: stages.md
      - Running operations: operations.md
      - OneGate, OneFlow and hooks: services.md
      - Recovering operations: recovery.md
      - Disks, images and edits: local-files.md
      - Cloud checks: verify.md
  - Operate:
      - Emergencies: emergencies.md
      - Troubleshooting: troubleshooting.md
      - The supervisor: supervisor.md
      - Servers whose data differ: divergence.md
      - Doctor and drift: health.md
      - Day-two operations: day-two.md
      - One run at a time: locking.md
      - Configuration and hooks: configuration.md
      - Secrets: secrets.md
      - Staging clones: clones.md
      - Backup and restore: backups.md
      - Upgrading onebaton itself: upgrade-onebaton.md
  - Automate:
      - Reviewed plans: review.md
      - CI/CD pipelines: pipelines.md
  - Look up:
      - Commands: commands.md
      - Settings: settings.md
      - Errors: messages.md
      - Accepting a loss: losses.md
      - Support: support.md
      - Figures: figures.md
      - Guarantees and exit statuses: promises.md
      - Fault tolerance: faults.md
      - Glossary: glossary.md
      - Release notes: CHANGELOG.md
  - Develop:
      - Contributing: CONTRIBUTING.md
      - Security: SECURITY.md
      - Architecture: architecture.md
      - OpenNebula's behaviour: opennebula.md
      - Tests: tests.md
      - Acceptance tests: real-tests.md
