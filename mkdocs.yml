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
      - requirements.md
      - install.md
      - example.md
      - failover.md
      - rollback.md
  - Upgrade:
      - rollout.md
      - checks.md
      - inventory.md
      - hypervisors.md
      - single.md
      - federation.md
      - offline.md
  - Platforms:
      - podman.md
      - platforms.md
      - aws.md
  - Operate:
      - emergencies.md
      - recovery.md
      - day-two.md
      - monitoring.md
      - configuration.md
      - backups.md
      - clones.md
      - pipelines.md
  - Look up:
      - commands.md
      - Settings: settings.md
      - messages.md
      - losses.md
      - promises.md
      - support.md
      - figures.md
      - glossary.md
      - CHANGELOG.md
  - Develop:
      - CONTRIBUTING.md
      - SECURITY.md
      - architecture.md
      - opennebula.md
      - tests.md
