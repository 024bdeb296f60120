import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../../src/cluster/client/remote/connect-remote.ts'
import { readClusterFile } from '../../../src/cluster/local/cluster-file.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { migrateCluster } from '../../support/clusters/migrate-cluster.ts'
import { eventually } from '../../support/waiting.ts'
import { all } from './finish-shop.ts'

/** What both clusters hold in the end. The later write wins in `catalogue`, and that of `eu` in `prices`. */
const CONVERGED = {
  catalogue: { lamp: 'us, later', offer: 'eu', rug: 'us, later', vase: 'eu, earlier' },
  prices: { lamp: 'eu, earlier', rug: 'us, later', vase: 'eu, earlier' },
}

/** Starts copies of the clusters that `writeLinks` left, with `eu` from `source`, and lets their links catch up. */
export async function finishLinks(written: string, source: 'directory' | 'backup'): Promise<void> {
  const isRestored = source === 'backup'
  const directoryOf = (name: string) => join(written, `from-${source}`, name)
  cpSync(join(written, 'us'), directoryOf('us'), { recursive: true })
  if (isRestored)
    await run('restore', join(written, 'eu-backup'), '--into', directoryOf('eu'), '--nodes', '1')
  else cpSync(join(written, 'eu'), directoryOf('eu'), { recursive: true })
  const start = (name: string) => {
    const directory = directoryOf(name)
    const clusterId = readClusterFile(directory)?.clusterId ?? name
    return ProcessCluster.start({ nodeCount: 1, clusterId, directory })
  }
  await using euCluster = await start('eu')
  await using usCluster = await start('us')
  await Promise.all([euCluster, usCluster].map(({ addresses }) => migrateCluster(addresses)))
  await using eu = await open({ connect: euCluster.addresses })
  await using us = await open({ connect: usCluster.addresses })

  const links = await run('link', 'list', '--json', '--connect', euCluster.addresses.join())
  expect(
    links
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).paused?.by),
  ).toEqual(isRestored ? [expect.any(String), 'restore'] : ['operator', undefined])
  // `resume` also gives the active link its new addresses. `--force` skips the search for the original of the backup.
  const pair = [`eu=${euCluster.addresses}`, `us=${usCluster.addresses}`]
  for (const keyspace of Object.keys(CONVERGED))
    await run('link', 'resume', ...pair, '--keyspace', keyspace, ...(isRestored ? ['--force'] : []))
  for (const [keyspace, values] of Object.entries(CONVERGED)) {
    const read = () => Promise.all([valuesOf(eu, keyspace), valuesOf(us, keyspace)])
    await eventually(read).toEqual([values, values])
    // New changes win over everything that the release wrote.
    await us.keyspace(keyspace).put('lamp', 'today')
    await eu.keyspace(keyspace).put('desk', 'today')
    const changed = { ...values, lamp: 'today', desk: 'today' }
    await eventually(read).toEqual([changed, changed])
  }
}

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runInProcess(args, { connect: connectRemote })
  expect(code, stderr).toBe(0)
  return stdout
}

const valuesOf = async (dure: Dure, keyspace: string) =>
  Object.fromEntries((await all(dure.keyspace(keyspace).list())).map(({ key, value }) => [key, value]))
