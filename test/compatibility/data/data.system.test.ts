import { readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { addressesOf, layoutOf } from '../../../src/cluster/local/layout.ts'
import { cursorFromText, type Dure, open } from '../../../src/entries/index.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { migrateCluster } from '../../support/clusters/migrate-cluster.ts'
import { unpackDirectory } from '../../support/releases/packed-directory.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { describeChange, describeRows, PASSING } from './describe-rows.ts'

/** What a program of 0.1.0 wrote, and the values that it saved as strings. */
interface Sample {
  /** Taken when half of the data had been written. */
  readonly cursor: string
  /** The first changes that a watch from `cursor` delivers. */
  readonly changes: readonly string[]
  readonly rows: readonly string[]
  /** A write that can be retried, with the version that it received. */
  readonly once: { readonly idempotencyKey: string; readonly version: number }
  readonly lease: { readonly id: string; readonly token: number }
}

const testdata = join(import.meta.dirname, 'testdata')
const samples: Readonly<Record<'cluster' | 'embedded', Sample>> = JSON.parse(
  readFileSync(join(testdata, '8c670ad.json'), 'utf8'),
)

// Each test waits for an entry to expire.
describe.concurrent('what 8c670ad wrote', () => {
  let directory: string
  beforeAll(() => {
    directory = temporaryDirectory('promises')
    unpackDirectory(readFileSync(join(testdata, '8c670ad.br')), directory)
  })

  test('the directory of a killed process opens with all its data', async () => {
    const sample = samples.embedded
    await using dure = await open({ directory: join(directory, 'embedded') })
    await expectAllOf(sample, dure)
    await expectChangesAfterCursor(sample, dure)
    expect((await dure.lease({ ttlMs: 1_000 })).token).toBeGreaterThan(sample.lease.token)
  })

  test('three killed nodes start from their directories with all their data', async () => {
    const sample = samples.cluster
    const cluster = await TestCluster.create()
    try {
      rmSync(cluster.directory, { recursive: true })
      renameSync(join(directory, 'cluster'), cluster.directory)
      await cluster.up()
      const nodes = addressesOf(layoutOf(3, cluster.basePort))
      await migrateCluster(nodes.map(({ peer }) => peer))
      await using dure = await open({ connect: nodes.map(({ peer }) => peer) })
      await expectAllOf(sample, dure)
      await expectChangesAfterCursor(sample, dure)

      const ask = async (method: string, path: string, body?: object) => {
        const headers = { 'content-type': 'application/json' }
        const url = `http://${nodes[0]!.http}${path}`
        const response = await fetch(url, { method, headers, body: JSON.stringify(body) })
        return { status: response.status, ...((await response.json()) as { members?: unknown }) }
      }
      const { id } = sample.lease
      expect(await ask('POST', `/v1/leases/${id}/keep-alive`)).toEqual({ status: 200, id })
      expect(await ask('PUT', `/v1/keys/node-8?keyspace=workers&lease=${id}`)).toMatchObject({ status: 200 })
      expect(await ask('DELETE', `/v1/leases/${id}`)).toEqual({ status: 200, existed: true })
      expect((await describeRows(dure.store)).filter((row) => row.startsWith('workers/'))).toEqual([])

      // A cursor string from that release refers to the first group. Any other group is rejected until it exists.
      const refused = (found: string) => ({ status: 400, message: expect.stringContaining(found) })
      expect(await ask('DELETE', `/v1/leases/${id}-3`)).toMatchObject(refused(`${id}-3 belongs to group 3`))
      const after = `/v1/watch?cursor=${sample.cursor}-3`
      expect(await ask('GET', after)).toMatchObject(refused(`${sample.cursor}-3 belongs to group 3`))

      const { members } = await ask('GET', '/v1/members')
      expect(members).toMatchObject([1, 2, 3].map((node_id) => ({ node_id, role: 'voter' })))
      const again = { node_id: 4, peer_address: '127.0.0.1:7001' }
      expect(await ask('POST', '/v1/members', again)).toMatchObject(refused('never used again'))
    } finally {
      await cluster.dispose()
    }
  })

  test('a backup is restored into a new cluster with all its data', async () => {
    const sample = samples.cluster
    const into = join(directory, 'restored')
    const { code, stderr } = await runInProcess([
      'restore',
      join(directory, 'backup'),
      '--into',
      into,
      '--embedded',
    ])
    expect(code, stderr).toBe(0)
    await using dure = await open({ directory: into })
    await expectAllOf(sample, dure)
    // It belongs to the history of the old cluster.
    const watch = dure.keyspace('accounts').watch({ from: cursorFromText(sample.cursor) })
    await expect(watch.ready).rejects.toMatchObject({ code: 'compacted' })
    await waitFor('the entry to go by its time to live', 30_000, async () => {
      const { exists } = await dure.keyspace(PASSING).get('soon')
      return exists ? undefined : true
    })
  })
})

/**
 * Checks keys, values and versions, and that a retried write returns its original response without being applied again.
 */
async function expectAllOf({ rows, once }: Sample, dure: Dure): Promise<void> {
  expect(await describeRows(dure.store)).toEqual(rows)
  const { idempotencyKey, version } = once
  const retried = await dure.keyspace('accounts').put('dave', { balance: 1 }, { idempotencyKey })
  expect(retried).toEqual({ version })
}

/** A watch from the stored cursor must deliver every later change once, then the expirations, and then new writes. */
async function expectChangesAfterCursor({ cursor, changes }: Sample, dure: Dure): Promise<void> {
  const accounts = dure.keyspace<{ balance: number }>('accounts')
  const alice = await accounts.get('alice')
  await accounts.put('alice', { balance: 80 }, { ifVersion: alice.version })
  const seen: string[] = []
  const after = () => seen.slice(changes.length).map((change) => change.replace(/ [@{].*/, ''))
  for await (const change of dure.store.watch({ from: new Uint8Array() }, { from: cursorFromText(cursor) })) {
    const described = describeChange(change)
    // The migration records its progress in a row of its own.
    if (described.includes('+migration/')) continue
    seen.push(described)
    if (after().length === 2) break
  }
  expect(seen.slice(0, changes.length)).toEqual(changes)
  expect(after().sort()).toEqual([`delete ${PASSING}/soon`, 'put accounts/alice'])
}
