-- Virtual machines that have not ended, each with the hypervisor that it was on last. Imported ones
-- are left out: the migration ends them, and they are never started elsewhere.
SELECT vm.oid, vm.name, vm.state, COALESCE(EXTRACTVALUE(history.body, '/HISTORY/HOSTNAME'), '')
FROM vm_pool vm LEFT JOIN history ON history.vid = vm.oid
  AND history.seq = (SELECT MAX(seq) FROM history WHERE vid = vm.oid)
WHERE vm.state <> :done AND EXTRACTVALUE(vm.body, '/VM/TEMPLATE/IMPORTED') <> 'YES';
