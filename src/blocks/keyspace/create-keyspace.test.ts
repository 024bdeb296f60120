import { expect, test } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import type { BlockContext } from '../core/block-context.ts'
import { createKeyspace, settingsFrom } from './create-keyspace.ts'

test('`type` cannot be combined with `conflicts`', () => {
  expect(settingsFrom({ type: 'counter' })).toMatchObject({ conflicts: 'merge', type: 'counter' })
  expect(() => settingsFrom({ type: 'counter', conflicts: 'siblings' })).toThrow(/set only one of them/)
})

test('a failure after the settings were stored has an unknown outcome', async () => {
  let isStored = false
  const store = {
    guarantees: { leaderless: true },
    async get() {
      if (isStored) throw new DureError('not-leader', 'no leader is known. Nothing was changed')
      return { exists: false }
    },
    async commit() {
      isStored = true
      return { committed: true }
    },
  }
  const context = { store, runtime: { clock: { monotonicMs: () => 0 } } } as unknown as BlockContext
  await expect(createKeyspace(context, 'likes', settingsFrom({ type: 'counter' }))).rejects.toMatchObject({
    code: 'not-leader',
    outcome: 'unknown',
    message: expect.not.stringContaining('Nothing was changed'),
  })
})
