-- For objects.sh: the objects that may name context files. Also valid in SQLite.
SELECT 'the VM', oid, body FROM vm_pool WHERE state IN (0, 1, 2, 3, 4, 5, 8, 9, 10, 11) AND body LIKE '%<FILES>%';
SELECT 'the VM template', oid, body FROM template_pool WHERE body LIKE '%<FILES>%';
SELECT 'the service or service template', oid, body FROM document_pool WHERE type IN (100, 101) AND body LIKE '%FILES%';
