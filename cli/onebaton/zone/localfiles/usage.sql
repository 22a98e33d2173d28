-- For usage.sh, which replaces CHOSEN. Also valid in SQLite.
SELECT 'datastore', oid, EXTRACTVALUE(body, '/DATASTORE/BASE_PATH'),
  EXTRACTVALUE(body, '/DATASTORE/TEMPLATE/BRIDGE_LIST'), EXTRACTVALUE(body, '/DATASTORE/TYPE'),
  EXTRACTVALUE(body, '/DATASTORE/TM_MAD') FROM datastore_pool;
SELECT 'market', EXTRACTVALUE(body, '/MARKETPLACE/TEMPLATE/PUBLIC_DIR') FROM marketplace_pool
  WHERE body LIKE '%<PUBLIC_DIR>%';
SELECT 'host', name, EXTRACTVALUE(body, '/HOST/VMS/ID') FROM host_pool
  WHERE EXTRACTVALUE(body, '/HOST/VM_MAD') <> 'dummy';
SELECT 'image', oid, name, EXTRACTVALUE(body, '/IMAGE/DATASTORE_ID'), EXTRACTVALUE(body, '/IMAGE/SOURCE')
  FROM image_pool;
SELECT 'persistent', EXTRACTVALUE(body, '/IMAGE/SOURCE'), EXTRACTVALUE(body, '/IMAGE/VMS/ID')
  FROM image_pool WHERE body LIKE '%<PERSISTENT>1<%';
SELECT 'existing', oid, name, state, lcm_state FROM vm_pool WHERE CHOSEN AND state <> 6;
-- STOPPED and UNDEPLOYED, and after them PENDING, HOLD, PROLOG_RESUME_FAILURE or PROLOG_UNDEPLOY_FAILURE.
SELECT 'vm', oid, name, EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY/DS_ID'),
  EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY/TM_MAD') FROM vm_pool
  WHERE CHOSEN AND (state IN (4, 9) OR (state = 3 AND lcm_state IN (49, 50)) OR (state IN (1, 2)
    AND EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY/ACTION') IN ('5', '6', '9')));
-- LCM_INIT, PROLOG_RESUME and PROLOG_UNDEPLOY; EPILOG_STOP, EPILOG_UNDEPLOY and their failures. Also a VM on a
-- front-end whose disk is being resized or saved, or that is being terminated.
SELECT 'moving', oid, name, EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY/DS_ID'),
  EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY/TM_MAD') FROM vm_pool
  WHERE CHOSEN AND state = 3 AND (lcm_state IN (0, 9, 31, 10, 30, 41, 42, 64, 67, 68)
    OR (lcm_state IN (11, 40) AND body NOT LIKE '%<EETIME>0<%'));
-- EPILOG_STOP and EPILOG_UNDEPLOY.
SELECT 'arriving', oid FROM vm_pool WHERE CHOSEN AND state = 3 AND lcm_state IN (10, 30);
-- Those that may be in an operation, and the VMs that may write to an image.
SELECT 'active', oid, lcm_state FROM vm_pool WHERE state = 3 AND lcm_state NOT IN (3, 16);
SELECT 'changing', EXTRACTVALUE(body, '/IMAGE/STATE'), EXTRACTVALUE(body, '/IMAGE/SOURCE'),
  EXTRACTVALUE(body, '/IMAGE/VMS/ID') FROM image_pool
  WHERE EXTRACTVALUE(body, '/IMAGE/STATE') IN ('4', '7', '8', '9', '10');
SELECT 'app', EXTRACTVALUE(body, '/MARKETPLACEAPP/STATE'), EXTRACTVALUE(body, '/MARKETPLACEAPP/SOURCE')
  FROM marketplaceapp_pool;
