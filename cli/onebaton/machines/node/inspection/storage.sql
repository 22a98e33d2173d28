-- For datastores.sh: where the zone keeps files. Also valid in SQLite.
SELECT 'datastore', oid, EXTRACTVALUE(body, '/DATASTORE/BASE_PATH'),
  EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/BRIDGE_LIST'), EXTRACTVALUE(body, '/DATASTORE/TM_MAD')
  FROM datastore_pool;
SELECT 'marketplace', oid, EXTRACTVALUE(body, '/MARKETPLACE/TEMPLATE/PUBLIC_DIR'),
  EXTRACTVALUE(body, '/MARKETPLACE/TEMPLATE/BRIDGE_LIST'), EXTRACTVALUE(body, '/MARKETPLACE/ZONE_ID')
  FROM marketplace_pool WHERE body LIKE '%<PUBLIC_DIR>%';
