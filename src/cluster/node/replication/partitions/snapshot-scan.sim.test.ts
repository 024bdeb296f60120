import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Dure } from '../../../../app/dure.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import type { ClientStore } from '../../../client/client-store.ts'

let cluster: SimulatedTestCluster
let dure: Dure
beforeEach(async () => {
  cluster = new SimulatedTestCluster(5, 3)
  dure = await cluster.open()
  await dure.createKeyspace('seats', { split: 'range', at: ['m'] })
})
afterEach(() => dure.close())

const seats = (of = dure) => of.keyspace<number>('seats')
async function values(of = dure): Promise<number[]> {
  const found: number[] = []
  for await (const { value } of seats(of).list({ pageSize: 1 })) found.push(value)
  return found
}

/** Runs `poll` while `write` is called repeatedly. */
async function beside(write: (round: number) => Promise<unknown>, poll: () => Promise<void>): Promise<void> {
  await write(0)
  let isOver = false
  const writing = (async () => {
    for (let round = 1; !isOver; round++) await write(round)
  })()
  await poll().finally(() => {
    isOver = true
  })
  await writing
}

test('a list sees each cross-partition transaction atomically, even during a split', () =>
  beside(
    (value) => seats().commit({ operations: ['a', 'd', 'z'].map((key) => ({ kind: 'put', key, value })) }),
    async () => {
      const split = dure.splitKeyspace('seats', { at: 'c' })
      const seen = new Set<number>()
      while (seen.size < 15) {
        const [first, ...others] = await values()
        expect(others).toEqual([first, first])
        seen.add(first!)
      }
      await split
    },
  ))

test('a reader that dies blocks writes for at most a second', () =>
  beside(
    (value) => seats().put('a', value, { timeoutMs: 1_100 }),
    async () => {
      for (let delayMs = 2; delayMs < 30; delayMs += 4) {
        const reader = await cluster.open()
        await values(reader)
        void values(reader).catch(() => {})
        await cluster.sleep(delayMs)
        ;(reader.store as ClientStore).abandon()
      }
    },
  ))

test.each(['strong', 'eventual'] as const)(
  'a slow %s list keeps its snapshot of a partition that it has not reached yet',
  async (consistency) => {
    const keys = [...'abcdefxyz']
    for (const key of keys) await seats().put(key, 1)
    await cluster.sleep(1_000)
    const found: string[] = []
    for await (const { key } of seats().list({ pageSize: 1, consistency })) {
      if (found.push(key) <= 5) await cluster.sleep(8_000)
    }
    expect(found).toEqual(keys)
  },
)
