import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { groupId } from '../../../foundation/ids.ts'
import { encodeIntent, encodeRecord, intentKey, recordKey } from '../../../protocols/partitions/intent.ts'
import { permissionsToResolve, permissionsToWrite } from './transaction-permissions.ts'

const key = utf8('accounts\0alice')
const intent = { id: 'own', home: groupId(2), startedMs: 0, kind: 'put', value: utf8('1') } as const
const held = { kind: 'put', key: intentKey(key), value: encodeIntent(intent) } as const
const recordOf = (keys: string[]) =>
  encodeRecord({ state: 'committed', parts: [{ group: groupId(1), keys }] })
const decided = {
  kind: 'put',
  key: recordKey(intent),
  value: recordOf(['accounts\0alice']),
} as const

test('a user holds keys and decides for its own transaction', () => {
  expect(permissionsToWrite(held, 'own')).toEqual([{ kind: 'write', key }])
  expect(permissionsToWrite({ ...held, key: intentKey(key, 'read') }, 'own')).toEqual([{ kind: 'read', key }])
  expect(permissionsToWrite(decided, 'own')).toEqual([{ kind: 'read', key }])
})

test.each([
  ['an intent of another transaction', { ...held, value: encodeIntent({ ...intent, id: 'other' }) }],
  ['an intent that is no JSON', { ...held, value: utf8('?\n') }],
  ['an intent that expires', { ...held, ttlMs: 1_000 }],
  ['an intent that cannot be carried out', { ...held, value: encodeIntent({ ...intent, ttlMs: -1 }) }],
  ['a record that names no key', { ...decided, value: recordOf([]) }],
  ['a record of a row that all may read', { ...decided, value: recordOf(['+partitions\0accounts']) }],
  ['a record without parts', { ...decided, value: utf8('{"state":"committed"}') }],
])('a user may not write %s', (_, operation) => {
  expect(permissionsToWrite(operation, 'own')).toMatchObject([{ kind: 'administer' }])
})

test.each(['', 'null', '{"kind":"free"}', '{"kind":"drop","home":1,"secret":"s","parts":"x"}'])(
  'a user may not ask to settle %j',
  (json) => expect(permissionsToResolve(json)).toMatchObject([{ kind: 'administer' }]),
)
