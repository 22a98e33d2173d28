-- The VMs and images that may be in the middle of an operation, as upgrade/operations/history.sql has them.
SELECT 'record', 0, UNIX_TIMESTAMP(), 0, CONCAT('VM><ID>', oid), state, lcm_state FROM vm_pool
WHERE state = 3 AND lcm_state NOT IN (3, 16);
SELECT 'record', 0, UNIX_TIMESTAMP(), 0, CONCAT('IMAGE><ID>', oid), EXTRACTVALUE(body, '/IMAGE/STATE'), 0
FROM image_pool WHERE EXTRACTVALUE(body, '/IMAGE/STATE') IN ('4', '7', '9', '10');
