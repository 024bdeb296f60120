import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Dure } from '../../app/dure.ts'
import { writeClusterFile } from '../../cluster/local/cluster-file.ts'
import { openDirectory } from '../../cluster/node/host/open-directory.ts'
import { DIVERGED_REPLICA_FILE } from '../../cluster/storage/identity/diverged-replica.ts'
import { encodeIdentity, IDENTITY_FORMAT_MAX } from '../../cluster/storage/identity/identity.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { decodePlacement, encodePlacement, placementKey } from '../../ports/cluster/primary-settings.ts'
import { runInProcess } from '../testing/run-in-process.ts'
import { inspectNode, recoverNode } from './stopped-node.ts'

test('reports why a directory cannot be locked, without wrongly blaming a running cluster', async () => {
  const directory = temporaryDirectory('recover')
  const ports = { basePort: 8080, peerBasePort: 7001 }
  writeClusterFile(directory, { format: 1, clusterId: 'local-1', nodes: 1, ...ports, initialized: [1] })
  mkdirSync(join(directory, 'lock'))
  const { stderr } = await runInProcess(['recover', '--inspect', '--directory', directory])
  expect(stderr).toContain(`cannot recover ${directory}: cannot lock ${join(directory, 'lock')}: EISDIR`)
})

async function stopNode(directory: string): Promise<void> {
  const store = await openDirectory(directory)
  await store.put(utf8('a'), utf8('1'))
  await store.close()
}

test('a recovered directory has the newest identity format before its first start, so older releases refuse it', async () => {
  const directory = temporaryDirectory('recover')
  await stopNode(directory)
  await recoverNode(directory, 'recovered')
  const identity = readFileSync(join(directory, 'identity'), 'utf8')
  expect(identity).toContain('"clusterId":"recovered"')
  expect(identity).toContain(`format ${IDENTITY_FORMAT_MAX}\n`)
})

test('--inspect skips a node whose rows have diverged, and lists the other nodes', async () => {
  const directory = temporaryDirectory('recover')
  const ports = { basePort: 8080, peerBasePort: 7001 }
  writeClusterFile(directory, { format: 1, clusterId: 'local-1', nodes: 2, ...ports, initialized: [1, 2] })
  await stopNode(join(directory, 'node-1'))
  await stopNode(join(directory, 'node-2'))
  writeFileSync(join(directory, 'node-2', DIVERGED_REPLICA_FILE), '')
  const inspect = () => runInProcess(['recover', '--inspect', '--directory', directory, '--json'])

  const { stdout, stderr } = await inspect()
  expect(JSON.parse(stdout).nodes).toMatchObject([{ path: join(directory, 'node-1') }])
  expect(stderr).toMatch(/skipped: .*node-2: the rows of this node differ from those of most members/)

  writeFileSync(join(directory, 'node-1', DIVERGED_REPLICA_FILE), '')
  expect((await inspect()).stderr).toMatch(/"code":"corrupt".*node-1: the rows of this node differ/)
})

test('a split keyspace continues on the surviving node', async () => {
  const directory = temporaryDirectory('recover')
  const before = new Dure(await openDirectory(directory))
  await before.createKeyspace('visits', { split: 'range', at: ['m'] })
  for (const key of ['a', 'z']) await before.keyspace('visits').put(key, key)
  await before.close()
  expect((await recoverNode(directory, 'embedded-recovered')).lostPartitions).toEqual([])
  const after = new Dure(await openDirectory(directory))
  const visits = after.keyspace('visits')
  for (const key of ['a', 'z']) {
    expect((await visits.get(key)).value).toBe(key)
    await visits.put(key, 'new')
  }
  await after.close()
})

test.for(['this', 'an earlier'])(
  'a primary keyspace keeps its keys across restarts after a recovery by %s release',
  async (release) => {
    const directory = temporaryDirectory('recover')
    const before = new Dure(await openDirectory(directory))
    await before.createKeyspace('orders', { copy: 'primary' })
    await before.keyspace('orders').put('0', 0)
    await before.close()
    if (release === 'this') await recoverNode(directory, 'embedded-recovered')
    else {
      // Simulate a recovery by an earlier release, which renamed the cluster but did not update the keyspace's replica
      // placement.
      const { clusterId, nodeId } = await inspectNode(directory)
      const renamed = { clusterId: 'embedded-recovered', nodeId, formerClusterIds: [clusterId] }
      writeFileSync(join(directory, 'identity'), encodeIdentity(renamed))
    }
    for (const start of [1, 2]) {
      const after = new Dure(await openDirectory(directory))
      const orders = after.keyspace('orders')
      await orders.put(`${start}`, start)
      for (let i = 0; i <= start; i++) expect((await orders.get(`${i}`)).value).toBe(i)
      await after.close()
    }
  },
)

test('incomplete keyspaces are named by --inspect, before the confirmation, afterwards and in JSON', async () => {
  const directory = temporaryDirectory('recover')
  const store = await openDirectory(directory)
  const dure = new Dure(store)
  await dure.createKeyspace('orders', { copy: 'primary' })
  const place = decodePlacement((await store.get(placementKey('orders'))).value!)
  const elsewhere = { ...place, group: place.group + 1, primary: 2, copies: [2], inStep: [2] }
  await store.put(placementKey('orders'), encodePlacement(elsewhere))
  await dure.close()
  const run = (...flags: string[]) => runInProcess(['recover', '--directory', directory, ...flags])
  const reason = 'node 1 has no replica (replicas: node 2)'

  expect((await run('--inspect')).stdout).toMatch(/orders +primary +none/)
  expect((await run()).stderr).toContain(`primary keyspace orders will be empty: ${reason}`)
  const { stdout } = await run('--yes-lose-unconfirmed-writes', '--json')
  expect(JSON.parse(stdout).incomplete_keyspaces).toEqual([
    { name: 'orders', kind: 'primary', state: 'empty', reason },
  ])
})
