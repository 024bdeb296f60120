import { expect, test } from 'vitest'
import { StreamRows } from '../../../src/blocks/event-store/stream-rows.ts'
import type { Dure } from '../../../src/entries/index.ts'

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
}
