import { createHash } from 'node:crypto'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { checkMigration } from '../../src/app/migrate-store.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { openClusterTarget } from '../../src/cluster/client/remote/migration-target.ts'
import { openDirectory } from '../../src/cluster/node/host/open-directory.ts'
import { decodeVersionRow, versionRowKey } from '../../src/cluster/node/state-machine/version-row.ts'
import { rowOfGroup } from '../../src/cluster/storage/snapshot/partition-rows.ts'
import { PROTOCOL_VERSION_MAX } from '../../src/cluster/wire/protocol-version.ts'
import { open } from '../../src/entries/index.ts'
import { equalBytes } from '../../src/foundation/bytes.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { migrateCluster } from '../support/clusters/migrate-cluster.ts'
import { RecordedLoad } from '../support/clusters/recorded-load.ts'
import {
  openRelease,
  outdatedRelease,
  PREVIOUS_PROTOCOL_VERSION,
  previousRelease,
} from '../support/releases/release.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { eventually } from '../support/waiting.ts'

/** Enough that every key is written several times between two steps. */
const WRITES = 150

const containing = (text: string) => expect.stringContaining(text)
const needsMigration = { code: 'data-directory', retryable: false, message: containing('run dure migrate') }
const mustUpgrade = {
  code: 'unsupported',
  outcome: 'failed',
  retryable: false,
  message: 'the cluster has format 9, but this release of Dure uses format 8: upgrade Dure',
}

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runInProcess(args, { connect: connectRemote })
  expect(code, stderr).toBe(0)
  return stdout + stderr
}

/** Starts nodes of a release. A node that is added to `upgraded` runs today's code from its next start on. */
async function startRelease(commit: Parameters<typeof openRelease>[0], protocolVersion: number) {
  const release = openRelease(commit)
  const upgraded = new Set<number>()
  const cluster = await ProcessCluster.start({
    programOf: (node) => (upgraded.has(node) ? undefined : release.program),
  })
  const uses = async (protocol_version: number): Promise<void> => {
    for (const node of cluster.nodes)
      await eventually(() => cluster.status(node)).toMatchObject({ protocol_version })
  }
  await uses(protocolVersion)
  return { cluster, upgraded, uses, previous: await release.load() }
}

/** Reads a backup with the previous release's reader, and returns the protocol version of each group. */
async function protocolVersionsIn(file: string): Promise<number[]> {
  const { BackupReader } = await openRelease(previousRelease).loadBackupReader()
  const reader = new BackupReader(file, createHash('sha256'))
  const rows = reader
    .push(readFileSync(file))
    .flat()
    .map((row) => rowOfGroup(row).row)
  reader.end()
  return rows
    .filter(({ key }) => equalBytes(key, versionRowKey))
    .map(({ value }) => decodeVersionRow(value).protocol)
}

test('three nodes of the previous release are upgraded under its writes, are migrated, and then refuse its client', async () => {
  const started = await startRelease(previousRelease, PREVIOUS_PROTOCOL_VERSION)
  const { upgraded, uses, previous } = started
  await using cluster = started.cluster
  const connect = cluster.addresses
  await using old = await previous.open({ connect })
  await using current = await open({ connect })
  await using target = await openClusterTarget({ addresses: connect })
  const [oldNotes, notes] = [old.keyspace<string>('notes'), current.keyspace<string>('notes')]
  const load = new RecordedLoad(old.store)
  const watched = new Set<string>()
  const from = await old.cursor()
  const watching = (async () => {
    for await (const { key } of oldNotes.watch({ from })) {
      watched.add(key)
      if (key === 'last') return
    }
  })()

  await expect(notes.get('last')).rejects.toMatchObject(needsMigration)
  for (const node of cluster.nodes) {
    await load.progress(WRITES)
    await oldNotes.put(`before node ${node}`, 'written')
    await expect(checkMigration(target, 'the cluster')).rejects.toThrow(`node ${node} runs Dure 0.8.0`)
    await cluster.stop(node)
    upgraded.add(node)
    await cluster.start(node)
  }
  await uses(PROTOCOL_VERSION_MAX)
  await load.progress(WRITES)
  await oldNotes.put('last', 'written')
  await watching
  await load.stop()
  expect(load.errors).toEqual([])
  expect(await load.verdict()).toBeUndefined()
  expect([...watched]).toEqual(['before node 1', 'before node 2', 'before node 3', 'last'])

  // Until the migration, operators can work, and today's blocks cannot.
  await expect(notes.get('last')).rejects.toMatchObject(needsMigration)
  await expect(notes.put('new', 'written')).rejects.toMatchObject(needsMigration)
  for (const path of ['/v1/queues', '/v1/contents?kind=queues']) {
    const response = await cluster.fetch(1, path)
    expect([response.status, await response.text()]).toEqual([503, containing('run dure migrate')])
  }
  for (const path of ['/metrics', '/readyz', '/v1/contents?kind=users'])
    expect((await cluster.fetch(1, path)).status).toBe(200)
  const peers = ['--connect', connect.join()]
  const http = ['--http', cluster.httpAddresses.join()]
  expect(await run('status', ...peers)).toContain('run dure migrate')
  await run('user', 'list', ...peers)
  await run('member', 'list', ...peers)
  const directory = temporaryDirectory('upgrade')
  await run('backup', join(directory, 'backup'), ...http)
  // It is the way back, so the previous release must accept the file and the versions in it.
  expect(await protocolVersionsIn(join(directory, 'backup'))).toEqual([PREVIOUS_PROTOCOL_VERSION])
  expect(await run('restore', join(directory, 'backup'), '--into', join(directory, 'restored'))).toContain(
    'dure migrate',
  )

  await target.beginMigration({})
  await expect(oldNotes.put('late', 'written')).rejects.toMatchObject(mustUpgrade)
  await expect(notes.get('last')).rejects.toThrow('has not finished')
  await target.finishMigration({})

  await notes.put('new', 'written')
  expect(await notes.get('last')).toMatchObject({ value: 'written' })
  await expect(old.queue('jobs').add('late')).rejects.toMatchObject(mustUpgrade)
  await using later = await previous.open({ connect })
  await expect(later.keyspace('notes').put('late', 'written')).rejects.toMatchObject(mustUpgrade)
  expect(await notes.get('late')).toMatchObject({ exists: false })
  await eventually(async () => (await cluster.fetch(1, '/v1/queues')).status).toEqual(200)
  expect(await run('status', ...peers)).not.toContain('dure migrate')

  // An accidental downgrade is refused.
  await cluster.agreed()
  await cluster.stop(1)
  upgraded.delete(1)
  await expect(cluster.start(1)).rejects.toThrow(/written by a newer version of Dure/)
})

test('a stopped cluster of 0.4.0 starts, and its nodes and clients are refused by name', async () => {
  const started = await startRelease(outdatedRelease, PREVIOUS_PROTOCOL_VERSION - 1)
  const { upgraded, uses, previous } = started
  await using cluster = started.cluster
  const connect = cluster.addresses
  await using old = await previous.open({ connect })
  await old.keyspace('notes').put('a', 'written')
  await cluster.agreed()
  for (const node of [1, 2]) await cluster.stop(node)
  for (const node of [1, 2]) upgraded.add(node)
  await Promise.all([1, 2].map((node) => cluster.start(node)))
  const refusal = 'Dure 0.4.0 and older do not work with 0.9.0 and later'
  await eventually(() => cluster.logOf(3)).toEqual(containing(refusal))

  await cluster.stop(3)
  upgraded.add(3)
  await cluster.start(3)
  await uses(PROTOCOL_VERSION_MAX)
  // That release reports only a lost connection if the refusal ended the last attempt of its call.
  await eventually(() => old.keyspace('notes').get('a', { timeoutMs: 500 }).catch(String)).toContain(refusal)
  await migrateCluster(connect)
  await using dure = await open({ connect })
  expect(await dure.keyspace('notes').get('a')).toMatchObject({ value: 'written' })
})

test('a directory is migrated when it is opened, also after an interruption, and the previous release then refuses it', async () => {
  const previous = await openRelease(previousRelease).load()
  const parent = temporaryDirectory('upgrade')
  const [directory, interrupted] = [join(parent, 'data'), join(parent, 'interrupted')]
  {
    await using old = await previous.open({ directory })
    await old.queue<string>('jobs').add('waiting')
  }
  cpSync(directory, interrupted, { recursive: true })
  {
    await using store = await openDirectory(interrupted)
    expect(store.storedFormat()).toEqual({ format: 8, isMigrating: false })
    await store.migrationTarget.beginMigration({})
  }
  for (const each of [directory, interrupted]) {
    {
      await using dure = await open({ directory: each })
      expect(await dure.queue('jobs').count()).toMatchObject({ waiting: 1 })
    }
    await expect(previous.open({ directory: each })).rejects.toThrow('format 15, written by a newer version')
    await using store = await openDirectory(each)
    expect(store.storedFormat()).toEqual({ format: 9, isMigrating: false })
  }
})
