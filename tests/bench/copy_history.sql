-- Give each copy of copy_machine.sql the history of the virtual machine 0.
INSERT INTO history (vid, seq, body, stime, etime)
SELECT vm.oid, h.seq, REPLACE(h.body, '<OID>0</OID>', CONCAT('<OID>', vm.oid, '</OID>')), h.stime, h.etime
FROM history AS h, vm_pool AS vm WHERE h.vid = 0 AND vm.oid > 0;
