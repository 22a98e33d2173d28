-- For moves.sh, which replaces SINCE. Also valid in SQLite. A record's times are cut out of its
-- text, because it contains the whole VM and is slow to parse.
-- The prologs and epilogs of the VMs that exist.
SELECT 'record', h.vid, h.seq, h.stime, SUBSTR(h.body, INSTR(h.body, '<PSTIME>'), 240)
  FROM history h JOIN vm_pool v ON v.oid = h.vid
  WHERE h.etime >= SINCE AND v.state <> 6 AND INSTR(h.body, '<PSTIME>') > 0
    AND (INSTR(h.body, '<PSTIME>0<') = 0 OR INSTR(h.body, '<EETIME>0<') = 0);
-- A persistent image comes back when its VM is terminated, or its disk is detached.
SELECT 'terminated', EXTRACTVALUE(v.body, '/VM/TEMPLATE/DISK[SAVE="YES" and LN_TARGET="SYSTEM"]/IMAGE_ID'),
  EXTRACTVALUE(v.body, '/VM/STIME'), SUBSTR(h.body, INSTR(h.body, '<PSTIME>'), 240)
  FROM history h JOIN vm_pool v ON v.oid = h.vid
  WHERE h.etime >= SINCE AND v.state = 6 AND INSTR(v.body, '<PERSISTENT>') > 0
    AND (INSTR(h.body, '<ACTION>27<') > 0 OR INSTR(h.body, '<ACTION>28<') > 0);
SELECT 'detached',
  EXTRACTVALUE(body, '/HISTORY/VM/TEMPLATE/DISK[ATTACH="YES" and SAVE="YES" and LN_TARGET="SYSTEM"]/IMAGE_ID'),
  etime FROM history WHERE etime >= SINCE AND INSTR(body, '<ACTION>22<') > 0;
