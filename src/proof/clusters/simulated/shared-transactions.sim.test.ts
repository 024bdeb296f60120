import { expect, test } from 'vitest'
import { DureError } from '../../../foundation/errors.ts'
import { testCluster } from '../start-test-cluster.ts'

const CALLERS = 12
const ROUNDS = 12

// Tests concurrent transactions that are batched into one commit. The simulator's workloads do not cover this, because
// they run only one transaction at a time in each process.
test.for([1, 2, 3])(
  'shared commits count once while leaders die and another process interferes (seed %i)',
  async (seed, { onTestFailed }) => {
    await using cluster = await testCluster({ simulated: true, seed, onTestFailed })
    const clients = [await cluster.open(), await cluster.open()] as const
    const tallies = Array.from({ length: CALLERS }, () => ({ done: 0, unknown: 0 }))
    async function count(client: 0 | 1, key: number): Promise<void> {
      const counts = clients[client].keyspace<number>('counts')
      try {
        await clients[client].transact(async (tx) => {
          const { value = 0 } = await tx.get(counts, `${key}`)
          tx.put(counts, `${key}`, value + 1)
        })
        tallies[key]!.done++
      } catch (error) {
        if (!(error instanceof DureError)) throw error
        if (error.outcome === 'unknown') tallies[key]!.unknown++
      }
    }
    let sharedRounds = 0
    await cluster.run(async () => {
      for (let round = 0; round < ROUNDS; round++) {
        const leader = await cluster.leader()
        const calls = tallies.map((_, key) => count(0, key))
        if (round % 2 === 1) calls.push(count(1, round % CALLERS))
        await cluster.sleep(round)
        await cluster.kill(leader)
        await Promise.all(calls)
        await cluster.start(leader)
        await cluster.sleep(2_000)
        const entries = await Promise.all(
          tallies.map((_, key) => clients[0].keyspace<number>('counts').get(`${key}`)),
        )
        for (const [key, { done, unknown }] of tallies.entries()) {
          expect(entries[key]!.value).toBeGreaterThanOrEqual(done)
          expect(entries[key]!.value).toBeLessThanOrEqual(done + unknown)
        }
        if (new Set(entries.map(({ version }) => version)).size < CALLERS) sharedRounds++
      }
    })
    expect(sharedRounds).toBeGreaterThan(0)
  },
)
