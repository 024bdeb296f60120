import { expect, test } from 'vitest'
import { settingsFrom } from './create-keyspace.ts'

test('values that merge have no conflicts to settle', () => {
  expect(settingsFrom({ type: 'counter' })).toMatchObject({ conflicts: 'merge', type: 'counter' })
  expect(() => settingsFrom({ type: 'counter', conflicts: 'siblings' })).toThrow(/give one of them/)
})
