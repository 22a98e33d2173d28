# shellcheck shell=bash
# Print what the cloud depends on, from this front-end's database: a kind and its fields a line.
# Offline hosts (state 8) and hosts without a real machine are omitted.
: "${database:?}"
source ../../machines/node/inspection/objects.sh
source ../../machines/node/database/sqlite.sh
source ../../machines/node/inspection/own_zone.sh

zone=$(federated_zone_id)
own=${zone:+"WHERE EXTRACTVALUE(body, '/MARKETPLACE/ZONE_ID') = '$zone'"}
sql "$database" <<SQL
SELECT 'host', name, cid, state FROM host_pool WHERE state <> 8
  AND EXTRACTVALUE(body, '/HOST/IM_MAD') NOT IN ('dummy', 'vcenter')
  AND EXTRACTVALUE(body, '/HOST/VM_MAD') NOT IN ('dummy', 'vcenter')
  AND EXTRACTVALUE(body, '/HOST/TEMPLATE/PUBLIC_CLOUD') <> 'YES' ORDER BY oid;
SELECT 'datastore', oid, EXTRACTVALUE(body, '/DATASTORE/BASE_PATH'),
  EXTRACTVALUE(body, '/DATASTORE/TYPE'), EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/BRIDGE_LIST')
  FROM datastore_pool WHERE EXTRACTVALUE(body, '/DATASTORE/DS_MAD') <> 'dummy' ORDER BY oid;
SELECT 'login', EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/RESTIC_SFTP_SERVER'),
  EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/RESTIC_SFTP_USER') FROM datastore_pool;
SELECT 'login', EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/RSYNC_HOST'),
  EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/RSYNC_USER') FROM datastore_pool;
SELECT 'login', EXTRACTVALUE(body, '/MARKETPLACE/TEMPLATE/BRIDGE_LIST'), '' FROM marketplace_pool $own;
-- Images that are ready, used or disabled.
SELECT 'image', EXTRACTVALUE(body, '/IMAGE/DATASTORE_ID'), EXTRACTVALUE(body, '/IMAGE/SOURCE')
  FROM image_pool WHERE EXTRACTVALUE(body, '/IMAGE/STATE') IN ('1', '2', '3', '8');
SQL
list_hooks "$database" | sed 's/^/hook\t/'
list_context_files "$database" | sed 's/^/context\t/'
list_own_drivers | sed 's/^/driver\t/'
