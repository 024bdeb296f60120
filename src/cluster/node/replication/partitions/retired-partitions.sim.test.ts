import { expect, test } from 'vitest'
import { createKeyspace } from '../../../../blocks/keyspace/create-keyspace.ts'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { groupId, logIndex } from '../../../../foundation/ids.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { SimulatedCluster } from '../../../../proof/simulation/simulated-cluster.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { Client } from '../../../client/client.ts'
import { ClientStore } from '../../../client/client-store.ts'
import { splitKeyspace } from '../../../client/partitions/split-keyspace.ts'
import { remoteGuarantees } from '../../../client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../client/remote/remote-transport.ts'
import { readCursor } from '../../../client/watch/cursor-string.ts'
import { noTableFaults } from '../../../storage/table/memory/table-faults.ts'
import type { ErrorResponse } from '../../../wire/envelope/envelope.ts'

const OLD = groupId(1)

test('a partition that was split is removed once all nodes have its successors', async () => {
  const world = new Simulation({ seed: 5 })
  const plan = { nodeCount: 3, raft: {}, storage: {}, tableFaults: noTableFaults }
  const cluster = new SimulatedCluster(world, plan, [])
  cluster.start()
  const runtime = await new Promise<Runtime>((resolve) => world.spawn('client').startNow(resolve))
  const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
  const store = new ClientStore(runtime, client, remoteGuarantees)
  const within = async <Value>(call: Promise<Value>): Promise<Value> => {
    let isOver = false
    const ended = (): void => void (isOver = true)
    call.then(ended, ended)
    await world.runAwaiting(() => isOver, { withinMs: 60_000 })
    return call
  }
  const sleep = (delayMs: number) => within(new Promise<void>((resolve) => world.after(delayMs, resolve)))
  const whoHasIt = () =>
    cluster.nodes.filter(({ node }) => node?.group(OLD) !== undefined).map(({ id }) => id)
  const [a, z] = [utf8('orders\0a'), utf8('orders\0z')]

  await within(createKeyspace({ store, runtime }, 'orders', { copy: 'consensus', split: 'range', at: ['m'] }))
  for (const key of [a, utf8('orders\0b'), z]) await within(store.put(key, utf8('1')))
  const { history } = readCursor(await within(store.cursor())).position
  const reasons: string[] = []
  const beginning = { history, index: logIndex(1), ordinal: 0 }
  // Simulate a slow watcher, whose flow-control window has room for only one change.
  const slow = { kind: 'watch', ...prefixRange(utf8('orders\0')), after: beginning, windowBytes: 1 } as const
  const ended = ({ code }: ErrorResponse): void => void reasons.push(code)
  cluster.nodes[0]!.node!.watch({ ...slow, to: slow.to! }, () => {}, ended, undefined, OLD)
  const tables = cluster.nodes.slice(0, 2).map(({ node }) => node!.group(OLD)!.table)
  const missing = cluster.nodes[2]!
  missing.process.crash()
  missing.node = undefined
  await within(splitKeyspace(store, 'orders', { at: 'c' }))
  await sleep(30_000)
  expect(whoHasIt()).toEqual([1, 2])

  missing.process.restart()
  expect(await world.runAwaiting(() => whoHasIt().length === 0, { withinMs: 120_000 })).toBe(true)
  await sleep(100)
  expect(reasons).toEqual(['compacted'])
  for (const table of tables) expect([...table.scan(new Uint8Array(0), undefined)]).toEqual([])
  for (const { process } of cluster.nodes) process.crash()
  for (const { process } of cluster.nodes) process.restart()
  for (const key of [a, z]) expect(text((await within(store.get(key))).value!)).toBe('1')
  expect(whoHasIt()).toEqual([])
})
