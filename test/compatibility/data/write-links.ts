import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Dure } from '../../../src/entries/index.ts'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { nodeProgramPath } from '../../support/releases/release.ts'
import { HOUR_MS } from './shop.ts'
import { until } from './write-shop.ts'

/** The links store these addresses and dial them when the data is opened again, so no other program may use them. */
const ADDRESSES = { eu: '127.67.11.4:23701', us: '127.67.11.5:23701' }

/**
 * Writes the directories of two linked clusters, `eu` and `us`, and `eu-backup`. The link of `catalogue` is paused, and that
 * of `prices` is active and prefers `eu`. Both have changes in each direction that are not replicated yet, and a conflict.
 */
export async function writeLinks(release: string, directory: string): Promise<void> {
  const load = (file: string) => import(pathToFileURL(join(release, 'src', file)).href)
  const { open } = await load('entries/index.ts')
  const { runInProcess } = await load('cli/testing/run-in-process.ts')
  const { connectRemote } = await load('cluster/client/remote/connect-remote.ts')
  const start = (name: 'eu' | 'us') =>
    ProcessCluster.start({
      nodeCount: 1,
      clusterId: name,
      directory: join(directory, name),
      program: nodeProgramPath(join(release, 'src')),
      args: ['--members', `1=${ADDRESSES[name]}`],
    })
  const link = async (action: string, ...options: string[]) => {
    const args = ['link', action, `eu=${ADDRESSES.eu}`, `us=${ADDRESSES.us}`, ...options]
    const { code, stderr } = await runInProcess(args, { connect: connectRemote })
    assert.equal(code, 0, stderr)
  }
  await using euCluster = await start('eu')
  await using usCluster = await start('us')
  await using eu: Dure = await open({ connect: [ADDRESSES.eu] })
  await using us: Dure = await open({ connect: [ADDRESSES.us] })
  await link('create', '--keyspace', 'catalogue')
  await link('create', '--keyspace', 'prices', '--conflicts', 'prefer:eu')

  const replicate = async (from: Dure, to: Dure, keyspace: string, key: string, value?: string) => {
    await write(from, keyspace, key, value)
    await until(`${key} to be replicated`, async () => (await to.keyspace(keyspace).get(key)).value === value)
  }
  await eu.keyspace('catalogue').put('offer', 'eu', { ttlMs: HOUR_MS })
  for (const key of ['lamp', 'sofa', 'desk']) await replicate(eu, us, 'catalogue', key, 'eu')
  await replicate(us, eu, 'catalogue', 'desk', undefined)
  await replicate(us, eu, 'prices', 'lamp', 'us')
  await until('the offer', async () => (await us.keyspace('catalogue').get('offer')).exists)
  await link('pause', '--keyspace', 'catalogue')

  // Each cluster writes while the other is down, and `us` writes later.
  await usCluster.kill(1)
  for (const keyspace of ['catalogue', 'prices'])
    for (const key of ['lamp', 'vase']) await write(eu, keyspace, key, 'eu, earlier')
  writeFileSync(join(directory, 'eu-backup'), await (await euCluster.fetch(1, '/v1/backup')).bytes())
  await euCluster.kill(1)
  await usCluster.start(1)
  for (const keyspace of ['catalogue', 'prices'])
    for (const key of ['lamp', 'rug']) await write(us, keyspace, key, 'us, later')
  await write(us, 'catalogue', 'sofa', undefined)
  await usCluster.kill(1)
  for (const name of ['eu', 'us']) rmSync(join(directory, name, 'node-1.log'))
}

/** Puts a value, or deletes the key if there is none, and waits until the link has given the change its timestamp. */
async function write(dure: Dure, name: string, key: string, value: string | undefined): Promise<void> {
  const tagVersion = async () => (await dure.store.get(Buffer.from(`+tag\0${name}\0${key}`))).version
  const before = await tagVersion()
  await (value === undefined ? dure.keyspace(name).delete(key) : dure.keyspace(name).put(key, value))
  await until(`the timestamp of ${key}`, async () => (await tagVersion()) !== before)
}
