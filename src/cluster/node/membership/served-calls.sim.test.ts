import { expect, onTestFinished, test } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { SimulatedTestCluster } from '../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { shareOf } from '../../wire/keyspace-access.ts'
import { keyspacesOf } from '../../wire/node-status.ts'

const kinds: Readonly<Record<string, Parameters<Dure['createKeyspace']>[1]>> = {
  quorum: { copies: 3, write: 2, read: 2 },
  'read-one': { copies: 3, write: 3, read: 1 },
  sloppy: { copies: 3, write: 1, read: 1 },
  'sloppy-two': { copies: 5, write: 2, read: 2 },
  everywhere: { copies: 5, write: 1, read: 1 },
  counter: { copies: 3, write: 1, read: 1, type: 'counter' },
  primary: { copy: 'primary', acknowledge: 2 },
  asynchronous: { copy: 'primary', acknowledge: 1 },
  split: { split: 'ring', partitions: 5 },
}
const KEYS = 40
const call = { timeoutMs: 4_000 }

function callsOf(dure: Dure, name: string) {
  const keyspace = dure.keyspace(name === '+system' ? 'ordinary' : name)
  return {
    write: (key: string) =>
      name === 'counter' ? keyspace.update(key, (count) => count.add(1), call) : keyspace.put(key, 1, call),
    read: (key: string, consistency?: 'eventual') =>
      keyspace.get(key, { ...call, consistency }).then(({ exists }) => expect(exists).toBe(true)),
  }
}

async function tryKeys(prefix: string, run: (key: string) => Promise<unknown>) {
  const results = await Promise.allSettled(Array.from({ length: KEYS }, (_, i) => run(`${prefix}${i}`)))
  return shareOf(results, ({ status }) => status === 'fulfilled')
}

test.for<[string, number[][], number[]]>([
  [
    'a minority is split off',
    [
      [1, 2],
      [3, 4, 5],
    ],
    [],
  ],
  [
    'another minority is split off',
    [
      [4, 5],
      [1, 2, 3],
    ],
    [],
  ],
  ['no side has a majority', [[1, 2], [3, 4], [5]], []],
  ['two nodes are killed', [[3, 4, 5]], [1, 2]],
  ['the majority is killed', [[1, 2]], [3, 4, 5]],
])('when %s, each node reports the calls that succeed through it', async ([, sides, killed]) => {
  const cluster = new SimulatedTestCluster(5, 1)
  onTestFinished(() => cluster.close())
  const admin = await cluster.open()
  await cluster.sleep(5_000)
  for (const [name, settings] of Object.entries(kinds)) await admin.createKeyspace(name, settings)
  await cluster.sleep(8_000)
  const nodes = sides.map(([first]) => first!)
  const clients = await Promise.all(nodes.map((node) => cluster.open({ node })))
  for (const name of ['+system', ...Object.keys(kinds)]) {
    expect(await tryKeys('old', callsOf(admin, name).write)).toBe('all')
    for (const client of clients) await callsOf(client, name).write('first')
  }
  await cluster.sleep(1_000)

  await cluster.partition(sides)
  for (const node of killed) await cluster.kill(node)
  await cluster.sleep(20_000)
  for (const [i, node] of nodes.entries()) {
    await Promise.all(
      keyspacesOf(cluster.statusOf(node)).map(async ({ name, serves }) => {
        const { read, write } = callsOf(clients[i]!, name)
        const [writes, reads, eventual_reads] = await Promise.all([
          tryKeys('new', write),
          tryKeys('old', read),
          tryKeys('old', (key) => read(key, 'eventual')),
        ])
        expect.soft(serves, `${name} through node ${node}`).toEqual({ writes, reads, eventual_reads })
      }),
    )
  }
})
