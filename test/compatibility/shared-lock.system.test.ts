import { expect, test } from 'vitest'
import { type Dure, open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'

const ROUNDS = 10

test.concurrent.for([previousRelease, 'today'])(
  'clients of the previous and of the current release take turns with one lock, on a node of %s',
  async (node) => {
    const release = openRelease(previousRelease)
    const program = node === 'today' ? undefined : release.program
    await using cluster = await ProcessCluster.start({ nodeCount: 1, programOf: () => program })
    await using cleanup = new AsyncDisposableStack()
    const openReleased = (await release.load()).open
    const clients: Dure[] = []
    for (const openClient of [open, open, open, openReleased, open, openReleased])
      clients.push(cleanup.use(await openClient({ connect: cluster.addresses })))
    const tokens: number[] = []
    await Promise.all(
      clients.map(async (dure) => {
        const counters = dure.keyspace<number>('counters')
        for (let round = 0; round < ROUNDS; round++) {
          await dure.lock('door', async (lock) => {
            tokens.push(lock.token)
            // The read is outside the transaction, so only the lock prevents a lost update.
            const { value = 0 } = await counters.get('turns')
            await dure.transact((tx) => tx.put(counters, 'turns', value + 1), { holding: lock })
          })
        }
      }),
    )
    expect((await clients[0]!.keyspace('counters').get('turns')).value).toBe(clients.length * ROUNDS)
    expect(tokens).toEqual([...new Set(tokens)].sort((left, right) => left - right))
  },
)
