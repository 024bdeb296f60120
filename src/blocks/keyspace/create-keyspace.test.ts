import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { partitionsKey } from '../../ports/cluster/split-settings.ts'
import type { BlockContext } from '../core/block-context.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { createKeyspace, settingsFrom } from './create-keyspace.ts'

test('`type` cannot be combined with `conflicts`', () => {
  expect(settingsFrom({ type: 'counter' })).toMatchObject({ conflicts: 'merge', type: 'counter' })
  expect(() => settingsFrom({ type: 'counter', conflicts: 'siblings' })).toThrow(/set only one of them/)
})

test('a failure after the settings were stored has an unknown outcome', async () => {
  let isStored = false
  const store = {
    guarantees: { leaderless: true },
    getMany: async (keys: Uint8Array[]) => keys.map(() => ({ exists: false })),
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

test('a cluster that takes ten seconds to assign partitions is not reported as outdated', () =>
  inVirtualTime(async ({ start, runtime, sleep }) => {
    const { store } = start()
    Object.assign(store, { guarantees: { ...store.guarantees, partitions: true } })
    void sleep(10_000).then(() => store.put(partitionsKey('visits'), utf8('{}')))
    const settings = { copy: 'consensus', split: 'ring', partitions: 2 } as const
    await expect(createKeyspace({ store, runtime }, 'visits', settings)).resolves.toBeUndefined()
  }))
