-- Turn a copy into a zone that does nothing by itself, and whose users all have one password.
UPDATE user_pool SET body = REGEXP_REPLACE(
  REGEXP_REPLACE(body, '<PASSWORD>.*?</PASSWORD>(?=\\s*<AUTH_DRIVER>)', :password),
  '<AUTH_DRIVER>.*?</AUTH_DRIVER>(?=\\s*<ENABLED>)', '<AUTH_DRIVER>core</AUTH_DRIVER>')
  WHERE EXTRACTVALUE(body, '/USER/AUTH_DRIVER') NOT LIKE 'server\_%';
-- A VM in an operation, or in an unknown state, counts as running.
UPDATE vm_pool SET lcm_state = 3, body = REGEXP_REPLACE(body, '<LCM_STATE>\\d+<', '<LCM_STATE>3<')
  WHERE state = 3;
-- The scheduler is to move no VM, and has not yet given a reason for any.
UPDATE vm_pool SET body = REGEXP_REPLACE(REPLACE(body, '<RESCHED>1<', '<RESCHED>0<'),
  '(?s)<(SCHED_MESSAGE|ERROR)>.*?</\\1>', '');
-- A service and its roles count as running. They neither scale by themselves, nor wait afterwards.
UPDATE document_pool SET body = REGEXP_REPLACE(
  REGEXP_REPLACE(body, '(?-i)"state"\\W+\\d+', CONCAT('"state":', 2)),
  '"(elasticity_policies|scheduled_policies|cooldown)"', '"idle_\\1"')
  WHERE type = 100;
-- No simulated driver can hand out addresses.
UPDATE network_pool SET body = REGEXP_REPLACE(body, '<IPAM_MAD>.*?</IPAM_MAD>', '<IPAM_MAD>internal</IPAM_MAD>')
  WHERE body LIKE '%<IPAM_MAD>%';
-- oned crashes when it updates a security group that lists a VM which the copy lacks.
UPDATE secgroup_pool SET body = REGEXP_REPLACE(body, '(?s)<(\\w+_VMS)>.*?</\\1>', '<\\1/>');
DELETE FROM zone_pool WHERE oid <> :zone;
