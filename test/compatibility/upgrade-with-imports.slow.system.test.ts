import { Readable } from 'node:stream'
import { expect, test, vi } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { Features } from '../support/clusters/features.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { isLong } from '../support/size.ts'
import { waitMs } from '../support/waiting.ts'

const KEYS = isLong ? 50_000 : 3_000
const REPLICAS = 3

test('a leaderless keyspace takes imports and ring changes while nodes of the previous release are upgraded', {
  timeout: 600_000,
}, async () => {
  const release = openRelease(previousRelease)
  const upgraded = new Set<number>()
  const programOf = (node: number) => (upgraded.has(node) ? undefined : release.program)
  await using cluster = await ProcessCluster.start({ programOf })
  await using oldClient = await (await release.load()).open({ connect: cluster.addresses })
  await oldClient.createKeyspace('features', { copies: REPLICAS }, { timeoutMs: waitMs })
  const features = new Features(KEYS)
  let nextTenth = 0

  async function run(
    line: string,
    shell: Parameters<typeof runInProcess>[1] = { connect: connectRemote },
  ): Promise<void> {
    const args = [...line.split(' '), '--connect', cluster.addresses.join(), '--timeout-ms', `${waitMs}`]
    const { code, stderr } = await runInProcess(args, shell)
    expect(code, stderr).toBe(0)
  }

  const importThrough = (node: number): Promise<void> =>
    run('import - --key {id} --keyspace features', {
      stdin: Readable.from(features.load([nextTenth++], false)),
      // The test is about the batches between the nodes, so today's importer stands in for that of the release.
      connect: () => cluster.connect(node, { anyFormat: true }),
    })

  async function upgrade(node: number): Promise<void> {
    await cluster.stop(node)
    upgraded.add(node)
    await cluster.start(node)
  }

  async function audit(): Promise<void> {
    await features.audit(oldClient.keyspace('features').list({ timeoutMs: waitMs }))
    await vi.waitFor(
      async () => {
        let rowCount = 0
        for (const node of cluster.nodes) {
          const metrics = await (await cluster.fetch(node, '/metrics')).text()
          expect(/^dure_keyspace_moving.* (\d)$/m.exec(metrics)?.[1]).toBe('0')
          rowCount += Number(/^dure_keyspace_keys.* (\d+)$/m.exec(metrics)?.[1])
        }
        expect(rowCount).toBe(REPLICAS * features.liveCount)
      },
      { timeout: 150_000, interval: 250 },
    )
  }

  await Promise.all([upgrade(1), importThrough(2)])
  // A new coordinator sends batches to old replicas.
  await importThrough(1)
  await importThrough(3)
  await audit()

  // An old node joins, and receives rows from both releases.
  const { node, peerAddress, httpAddress } = await cluster.prepareNode()
  await run(`member add ${node} --peer-address ${peerAddress} --http-address ${httpAddress}`)
  await cluster.start(node)
  await Promise.all([run(`member promote ${node}`), importThrough(1), importThrough(2)])
  await audit()

  // An old node leaves, and nodes of both releases take over its rows.
  await Promise.all([upgrade(2), importThrough(1)])
  await Promise.all([run('member remove 3'), importThrough(2), importThrough(node)])
  await cluster.dismiss(3)
  await audit()

  await Promise.all([upgrade(node), importThrough(1)])
  await importThrough(node)
  await audit()
})
