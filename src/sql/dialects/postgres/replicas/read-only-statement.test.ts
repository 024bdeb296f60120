import { expect, test } from 'vitest'
import { isReadOnlyStatement } from './read-only-statement.ts'

const harmless = new Set(['count', 'lower', 'now', 'my fn'])
const reads = (text: string) => isReadOnlyStatement(text, (name) => harmless.has(name))

test.for([
  'select 1',
  '  SELECT * FROM users WHERE id = $1;  ',
  'select "id", "update" from "delete" where "into"."for" = 1',
  `select 'insert; delete' || E'it\\'s; update' as text, $$ drop; $$, $a$ $$ into $a$`,
  'select count(*), lower(name), pg_catalog.now() from t where id in (1, 2) and exists (select 1)',
  'select name::varchar(20), substring(name from 1 for 3) from t -- for update',
  "select * from t /* traceparent='00-1' */",
  'select /* nested /* comment */ delete */ 1',
  'with found as materialized (select 1) select * from found',
  '(select 1) union all (select 2)',
  'values (1), (2)',
  'table users',
  'select "my fn"(1) over (partition by a)',
])('reads: %s', (text) => expect(reads(text)).toBe(true))

test.for([
  'insert into t values (1)',
  'select * into copy from t',
  'select * from t for update',
  'select * from t FOR NO KEY UPDATE skip locked',
  'select * from t for key share',
  'with gone as (delete from t returning *) select * from gone',
  'select 1; delete from t',
  'select nextval($1)',
  'select pg_advisory_lock(1)',
  'select app . charge (7)',
  'select "My Fn"(1)',
  "select 'not ended",
  'select /* nested /* comment */ delete 1',
  'explain analyze delete from t',
  'begin',
  'show search_path',
  'set search_path = app',
  '',
  '-- nothing',
])('goes to the primary: %s', (text) => expect(reads(text)).toBe(false))
