import { expect, test } from 'vitest'
import { eraseRemovedStreams } from '../../../src/blocks/event-store/erase-copies.ts'
import { StreamRows } from '../../../src/blocks/event-store/stream-rows.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'

const DAY_MS = 24 * 60 * 60_000

/** Tests the removal of an event store's stream and the trimming of its topic on one engine. */
export function streamRemovalSuite(dure: () => Dure): void {
  test('a stream that needs several commits is removed, and its name starts empty', async () => {
    const open = () =>
      dure().eventStore('closed-wallets', {
        initial: 0,
        evolve: (sum, amount: number) => sum + amount,
        snapshot: { every: 10, version: 1 },
      })
    const wallets = open()
    for (let i = 0; i < 55; i++) await wallets.decide('a', () => [1], { idempotencyKey: `key-${i}` })
    expect([await open().remove('a'), await open().remove('a')]).toEqual([true, false])
    expect(await Array.fromAsync(dure().store.range(new StreamRows(wallets.name, 'a').all))).toEqual([])
    expect(await wallets.trim({ upTo: '55' })).toBe(55)
    expect(await wallets.decide('a', () => [7], { idempotencyKey: 'key-0' })).toBe(7)
  })

  test('the copies of a removed stream are erased, and the topic continues at its offset', async () => {
    const users = dure().eventStore('erased-users', { initial: 0, evolve: (count, _: string) => count + 1 })
    // Together, the rows exceed one commit.
    for (const name of ['a', 'b', 'a']) await users.decide(name, () => ['x'.repeat(100)])
    for (let i = 0; i < 4; i++)
      await Promise.all(['b', 'a'].map((name) => users.decide(name, () => [name.repeat(400_000)])))
    await users.remove('a')
    const clock = { ...nodeTime.clock, wallMs: () => Date.now() + 3 * DAY_MS }
    await eraseRemovedStreams({ store: dure().store, runtime: { ...nodeTime, clock } })
    await users.decide('a', () => ['new'])
    const events = await Array.fromAsync(
      users.read({ follow: false }),
      ({ key, cursor }) => `${key} ${cursor}`,
    )
    expect([events.length, events[0], events.at(-1)]).toEqual([6, 'b 2', 'a 12'])
  })
}
