-- The labelled objects of a pool, each with a document in which the migrator finds the same labels
-- as in its body. That is the body itself, unless it has labels once, as oned writes them.
SELECT :pool AS pool, oid,
  CONVERT(IF(labels <> '' AND body NOT LIKE '%<LABELS%<LABELS%' AND body NOT LIKE '%<VROUTER>%'
      AND LOCATE(BINARY CONCAT('<LABELS><![CDATA[', labels, ']]></LABELS>'), body),
    CONCAT('<TEMPLATE><LABELS><![CDATA[', labels, ']]></LABELS></TEMPLATE>'), body) USING utf8mb4)
    COLLATE utf8mb4_bin AS body
FROM (SELECT oid, body, EXTRACTVALUE(body, '//TEMPLATE/LABELS | //USER_TEMPLATE/LABELS') AS labels
      FROM `:replica`.`:pool` WHERE body LIKE '%<LABELS%') AS labelled
