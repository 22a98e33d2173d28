-- For stamps.sh: kind, id, name, creation time, and what adapter.py reads of each kind. Also valid
-- in SQLite.
SELECT 'VM', oid, name, EXTRACTVALUE(body, '/VM/STIME'), state, lcm_state,
  EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY[last()]/SEQ'),
  EXTRACTVALUE(body, '/VM/TEMPLATE/DISK/SOURCE'),
  EXTRACTVALUE(body, '/VM/TEMPLATE/DISK/HOTPLUG_SAVE_AS_SOURCE')
FROM vm_pool WHERE state = 10 OR (state IN (3, 8) AND lcm_state NOT IN (0, 3, 16));
SELECT 'image', oid, name, EXTRACTVALUE(body, '/IMAGE/REGTIME'), EXTRACTVALUE(body, '/IMAGE/STATE'),
  EXTRACTVALUE(body, '/IMAGE/TARGET_SNAPSHOT'), EXTRACTVALUE(body, '/IMAGE/SOURCE'),
  EXTRACTVALUE(body, '/IMAGE/TEMPLATE/SAVED_VM_ID')
FROM image_pool WHERE EXTRACTVALUE(body, '/IMAGE/STATE') IN ('4', '7', '9', '10');
SELECT 'app', oid, name, EXTRACTVALUE(body, '/MARKETPLACEAPP/REGTIME')
FROM marketplaceapp_pool WHERE body LIKE '%<STATE>2</STATE>%';
