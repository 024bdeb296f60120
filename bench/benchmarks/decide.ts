import { join } from 'node:path'
import { type Dure, open } from '../../src/entries/index.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import type { Report, Settings } from './benchmark.ts'
import { type Pairing, sideBySide } from './side-by-side.ts'

/** Compares event-store decisions with plain commits, the same baseline as for transactions. */
export async function decide(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const cluster = new DureContender({ directory: join(settings.directory, 'decide-nodes') })
  cleanup.defer(() => cluster.stop())
  await cluster.start()
  await using remote = await open({ connect: cluster.target.addresses })
  await using embedded = await open({ directory: join(settings.directory, 'decide-directory') })
  const pairings = [
    ...pairingsOn('three nodes', remote, cluster.pids),
    ...pairingsOn('embedded', embedded, []),
  ]
  return await sideBySide({ benchmark: 'decide', pairings, goal: 0.7, firstLoadMs: 1_000 }, settings)
}

function pairingsOn(name: string, dure: Dure, pids: readonly number[]): Pairing[] {
  const accounts = dure.keyspace('accounts')
  const carts = dure.eventStore('carts', {
    initial: { items: 0 },
    evolve: (cart, event: { type: 'added'; count: number }) => ({ items: cart.items + event.count }),
    snapshot: { every: 100, version: 1 },
  })
  const add = (caller: number) => carts.decide(`cart-${caller}`, () => [{ type: 'added', count: 1 }])
  const commit = (caller: number) =>
    accounts.commit({
      operations: ['from', 'to'].map((side) => ({
        kind: 'put',
        key: `${caller}/${side}`,
        value: { balance: 100 },
      })),
    })
  const sides = [
    { store: 'decide', pids, call: add },
    { store: 'commit of two keys', pids, call: commit },
  ] as const
  return [1, 64].map((inFlight) => ({ name, inFlight, sides }))
}
