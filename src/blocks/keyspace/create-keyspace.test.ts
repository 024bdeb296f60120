import { expect, test } from 'vitest'
import { settingsFrom } from './create-keyspace.ts'

test('`type` cannot be combined with `conflicts`', () => {
  expect(settingsFrom({ type: 'counter' })).toMatchObject({ conflicts: 'merge', type: 'counter' })
  expect(() => settingsFrom({ type: 'counter', conflicts: 'siblings' })).toThrow(/set only one of them/)
})
