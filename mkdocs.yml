# The site: `make docs` builds it. docs/reference.py adds the pages that are made from the code.
site_name: onebaton
site_description: Replaces an OpenNebula control plane by freshly baked machines
site_dir: .cache/site
# So it can be read from a folder too, without a web server.
use_directory_urls: false
exclude_docs: '*.py*'
hooks: [docs/reference.py]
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
  - Begin:
      - Install: install.md
      - Adopt a zone: adopt.md
      - Demo and new zones: start.md
      - Platforms: platforms.md
      - AWS: aws.md
  - Use:
      - The inventory: inventory.md
      - Doctor and drift: health.md
      - Checks of the cloud: verify.md
      - A roll: roll.md
      - A cut-over: cut-over.md
      - Day two: day-two.md
      - Clones: clones.md
      - Backups: backups.md
  - In a team:
      - Reviewed plans: review.md
      - Pipelines: pipelines.md
  - Look up:
      - Commands: commands.md
      - Settings: settings.md
      - Errors: messages.md
      - Promises and exit statuses: promises.md
      - Faults that were tried: faults.md
      - Glossary: glossary.md
  - How it works:
      - Architecture: architecture.md
      - Facts about OpenNebula: opennebula.md
      - Tests on real OpenNebula: real-tests.md
