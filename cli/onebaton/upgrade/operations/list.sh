# shellcheck shell=bash
# Print the VMs and images that may be in a transient state: a kind and its fields a line.
: "${database:?}"
# yes: also the VMs of services, and whether there are services and backup jobs.
: "${everything:?}"
source ../../machines/node/database/sqlite.sh

sql "$database" <<'SQL'
SELECT 'VM', oid, state, lcm_state FROM vm_pool
  WHERE state = 10 OR (state = 3 AND lcm_state NOT IN (3, 16));
SELECT 'image', oid FROM image_pool
  WHERE EXTRACTVALUE(body, '/IMAGE/STATE') IN ('4', '7', '9', '10');
SQL
[ "$everything" = yes ] || exit 0
sql "$database" <<'SQL'
SELECT 'member', oid, EXTRACTVALUE(body, '/VM/USER_TEMPLATE/SERVICE_ID') FROM vm_pool
  WHERE state <> 6 AND lcm_state NOT IN (11, 12, 23, 40) AND body LIKE '%<SERVICE_ID>%';
SELECT 'service', oid FROM document_pool WHERE type = 100 AND body LIKE '%"roles"%' LIMIT 1;
SQL
# Releases before 6.8 have no such table.
sql "$database" -e "SELECT 'job', oid FROM backupjob_pool WHERE body LIKE '%<BACKING_UP_VMS><ID>%'" \
  2>/dev/null || true
