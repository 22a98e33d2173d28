-- Give each copy of copy_machine.sql the history of its original.
INSERT INTO history (vid, seq, body, stime, etime)
SELECT vm.oid, h.seq, REPLACE(h.body, CONCAT('<OID>', @last, '</OID>'), CONCAT('<OID>', vm.oid, '</OID>')), h.stime, h.etime
FROM history AS h, vm_pool AS vm WHERE h.vid = @last AND vm.oid > @last;
