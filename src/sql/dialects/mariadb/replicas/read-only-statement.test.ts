import { expect, test } from 'vitest'
import { isReadOnlyStatement } from './read-only-statement.ts'

test.each([
  'select 1',
  "select 1 /*module='orders'*/",
  ' (select id from orders) union (select id from old) ;',
  "select replace(name, 'a', 'b'), `delete` from `update` where note = 'it\\'s; delete from x' -- insert",
  'with recent as (select * from orders) select count(*) from recent # delete',
  'select /* update */ a / b from t',
])('a replica may answer %s', (text) => {
  expect(isReadOnlyStatement(text)).toBe(true)
})

test.each([
  'insert into orders values (1) returning id',
  'replace into orders values (1)',
  'with old as (select 1) delete from orders',
  'select * from orders for update',
  'select * from orders lock in share mode',
  "select * from orders into outfile '/tmp/x'",
  'select @a := 1',
  'select last_insert_id()',
  "select get_lock ('a', 1)",
  'select 1; delete from orders',
  'select 1 /*! for update */',
  'select 1 /*M!100100 for update */',
  "select 'without an end",
  'show tables',
  '',
])('the primary answers %s', (text) => {
  expect(isReadOnlyStatement(text)).toBe(false)
})
