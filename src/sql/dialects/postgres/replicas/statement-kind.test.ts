import { expect, test } from 'vitest'
import { endsTransaction, partsOf } from './statement-kind.ts'

test.for([
  '/*/ x */ commit',
  '-- x\rcommit',
  "select $a$ $A$ ' $a$; commit --'",
  "select E'a'\n'\\''; commit --'",
  "select 'it\\'s'; commit",
  'create procedure p() begin atomic end; end',
  'select begin atomic from t; end',
])('%j ends a transaction', (text) => {
  expect(endsTransaction(text)).toBe(true)
})

test.for([
  '/* a /* b */ */ select case when true then 1\nend',
  '/* /* */ */ savepoint s;\nrollback to s',
  'prepare transaction as select 1',
  'create or replace function f() returns int begin atomic select case when true then 1 end; end',
])('%j does not end a transaction', (text) => {
  expect(endsTransaction(text)).toBe(false)
})

test('a query is split only around statements that affect the transaction', () => {
  expect(partsOf('begin; select 1; create rule r as on insert to t do (select 1; select 2); end;')).toEqual([
    { kind: 'begin', text: 'begin;' },
    { kind: 'rows', text: ' select 1; create rule r as on insert to t do (select 1; select 2);' },
    { kind: 'end', text: ' end;' },
  ])
})
