import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { Dure } from '../../src/app/dure.ts'
import { open } from '../../src/app/open.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const MB = 1 << 20
const CALL = { timeoutMs: 60_000 }

const tablesBytes = (directory: string): number =>
  readdirSync(join(directory, 'tables')).reduce(
    (sum, name) => sum + statSync(join(directory, 'tables', name)).size,
    0,
  )

/** Stores 120 MB in the tables of `directory`, and deletes all but one row. */
async function growAndDelete(dure: Dure, directory: string): Promise<void> {
  const rows = dure.keyspace('rows')
  for (let i = 0; i < 240; i++) await rows.put(`k${i}`, 'x'.repeat(MB / 2), CALL)
  // A row that is deleted before its flush never reaches the tables.
  await expect.poll(() => tablesBytes(directory), { timeout: 120_000 }).toBeGreaterThan(90 * MB)
  for (let i = 0; i < 240; i++) await rows.delete(`k${i}`, CALL)
  await rows.put('kept', 1, CALL)
}

test('a node that replaces another stores only the rows that exist', async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 1 })
  const dure = await open({ connect: cluster.addresses })
  await growAndDelete(dure, cluster.directoryOf(1)).finally(() => dure.close())
  const { node, peerAddress } = await cluster.prepareNode()
  const member = async (...args: string[]) => {
    const { code, stderr } = await runInProcess(
      ['member', ...args, '--connect', cluster.addresses.join(), '--timeout-ms', '60000'],
      { connect: connectRemote },
    )
    expect(code, stderr).toBe(0)
  }
  await member('add', `${node}`, '--peer-address', peerAddress)
  await cluster.start(node)
  await member('promote', `${node}`)
  await member('remove', '1')

  await using replaced = await open({ connect: [peerAddress] })
  expect(await replaced.keyspace('rows').get('kept', CALL)).toMatchObject({ value: 1 })
  expect(tablesBytes(cluster.directoryOf(1))).toBeGreaterThan(90 * MB)
  // A snapshot includes the 32 MiB of recent changes that watches may read.
  expect(tablesBytes(cluster.directoryOf(node))).toBeLessThan(40 * MB)
})

test('a directory that is restored from a backup stores only the rows that exist', async () => {
  const root = temporaryDirectory('disk-space')
  onTestFinished(() => rmSync(root, { recursive: true, force: true }))
  const [data, file, smaller] = [join(root, 'data'), join(root, 'snapshot.dure'), join(root, 'smaller')]
  const dure = await open({ directory: data })
  await growAndDelete(dure, data).finally(() => dure.close())
  for (const args of [
    ['backup', file, '--directory', data],
    ['restore', file, '--into', smaller, '--embedded'],
  ]) {
    const { code, stderr } = await runInProcess([...args, '--timeout-ms', '60000'])
    expect(code, stderr).toBe(0)
  }

  await using restored = await open({ directory: smaller })
  expect(await restored.keyspace('rows').get('kept', CALL)).toMatchObject({ value: 1 })
  expect(tablesBytes(data)).toBeGreaterThan(90 * MB)
  expect(tablesBytes(smaller)).toBeLessThan(2 * MB)
})
