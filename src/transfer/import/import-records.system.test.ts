import { expect, test } from 'vitest'
import { decodeKey } from '../../blocks/keyspace/key-codec.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { testCluster } from '../../proof/clusters/start-test-cluster.ts'
import { replaceCalls } from '../../server/testing/replace-calls.ts'
import { importRecords } from './import-records.ts'
import { importTarget } from './import-target.ts'
import { parseKeyTemplate } from './key-template.ts'

const options = { key: parseKeyTemplate('{id}'), keyspace: 'default', concurrency: 256, patienceMs: 1_000 }
const keepLast = { ...options, keepLast: true }

async function* numbered(
  count: number,
  id: (i: number) => unknown = (i) => `id-${String(i).padStart(5, '0')}`,
) {
  for (let i = 0; i < count; i++) {
    const record = { id: id(i), i }
    yield { record, json: JSON.stringify(record), number: i + 1 }
  }
}

async function contents(store: KeyValueStore) {
  const found: Record<string, unknown> = {}
  for await (const { key, value } of store.range({ from: new Uint8Array() }))
    found[decodeKey(key).key] = JSON.parse(text(value))
  return found
}

test('every record is stored under its key', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  expect(await importRecords(store, numbered(1_000), options)).toMatchObject({ records: 1_000, keys: 1_000 })
  const found = await contents(store)
  expect(Object.keys(found)).toHaveLength(1_000)
  expect(found['id-00777']).toEqual({ id: 'id-00777', i: 777 })
})

test('the last of several records with one key wins, even if batches commit out of order', async () => {
  const inner = new ReferenceStore(new ReferenceModel())
  const commits: Promise<unknown>[] = []
  const store = replaceCalls(inner, {
    // Delay every second commit.
    commit: async (transaction, call) => {
      if (commits.push(Promise.resolve()) % 2 === 1) await new Promise((resolve) => setTimeout(resolve, 5))
      return inner.commit(transaction, call)
    },
  })
  await importRecords(
    store,
    numbered(2_000, (i) => i % 150),
    keepLast,
  )
  const found = await contents(inner)
  expect(found['0']).toEqual({ id: 0, i: 1_950 })
  expect(found['149']).toEqual({ id: 149, i: 1_949 })
})

test('records with the same key share a write, and do not delay other records', async () => {
  const inner = new ReferenceStore(new ReferenceModel())
  let commits = 0
  const store = replaceCalls(inner, {
    commit: (transaction, call) => {
      commits++
      return inner.commit(transaction, call)
    },
  })
  const pairs = numbered(640, (i) => `user-${Math.floor(i / 2)}`)
  expect(await importRecords(store, pairs, keepLast)).toEqual({ records: 640, keys: 320 })
  // Allow one extra commit, because two records with the same key may fall into different batches.
  expect(commits).toBeLessThanOrEqual(320 / 64 + 1)
  expect((await contents(inner))['user-7']).toEqual({ id: 'user-7', i: 15 })
})

test('transient errors are retried, and no record is lost', async () => {
  const inner = new ReferenceStore(new ReferenceModel())
  let calls = 0
  const refusals = [
    new DureError('overloaded', 'slow down', { retryable: true, retryAfterMs: 1 }),
    new DureError('not-leader', 'an election is under way', { retryable: true }),
    new DureError('timeout', 'not confirmed', { outcome: 'unknown' }),
  ]
  const store = replaceCalls(inner, {
    commit: (transaction, call) => {
      const refusal = calls++ % 2 === 0 ? refusals[calls % refusals.length] : undefined
      return refusal === undefined ? inner.commit(transaction, call) : Promise.reject(refusal)
    },
  })
  expect(await importRecords(store, numbered(500), options)).toMatchObject({ records: 500 })
  expect(Object.keys(await contents(inner))).toHaveLength(500)
})

test('an import fails if no write is accepted within patienceMs', async () => {
  const store = replaceCalls(new ReferenceStore(new ReferenceModel()), {
    commit: () =>
      Promise.reject(new DureError('unavailable', 'no majority', { retryable: true, retryAfterMs: 5 })),
  })
  await expect(importRecords(store, numbered(10), { ...options, patienceMs: 30 })).rejects.toMatchObject({
    code: 'unavailable',
    outcome: 'failed',
    message: expect.stringMatching(/^no write was accepted for \d+ ms: .* Nothing was written\.$/),
  })
})

test('an import that fails halfway reports how much was written, and a second run completes it', async () => {
  const inner = new ReferenceStore(new ReferenceModel())
  let commits = 0
  const store = replaceCalls(inner, {
    commit: (transaction, call) => {
      // Fail the fourth commit. Its "Nothing was changed" is not true of the whole import, because earlier commits have
      // written records.
      if (++commits === 4) throw new DureError('disk', 'the disk is full. Nothing was changed')
      if (commits === 3) throw new DureError('closed', 'the node is gone', { outcome: 'unknown' })
      return inner.commit(transaction, call)
    },
  })
  const one = { ...options, concurrency: 64 }
  await expect(importRecords(store, numbered(300), one)).rejects.toMatchObject({
    outcome: 'unknown',
    message:
      'the node is gone. Written so far: 128 records, and perhaps 64 more. Run the same import again to complete it.',
  })
  expect(Object.keys(await contents(inner))).toHaveLength(128)
  await importRecords(inner, numbered(300), one)
  expect(Object.keys(await contents(inner))).toHaveLength(300)
})

test('the number of records in flight never exceeds the concurrency', async () => {
  const inner = new ReferenceStore(new ReferenceModel())
  let open = 0
  let most = 0
  const store = replaceCalls(inner, {
    commit: async (transaction) => {
      most = Math.max(most, ++open)
      await new Promise((resolve) => setImmediate(resolve))
      open--
      return inner.commit(transaction)
    },
  })
  await importRecords(store, numbered(2_000), { ...options, concurrency: 192 })
  expect(most).toBe(3)
})

test('a record without a key is reported by its number, and all records before it are written', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const records = numbered(200, (i) => (i === 150 ? null : `id-${i}`))
  await expect(importRecords(store, records, options)).rejects.toThrow(
    /^record 151: the key needs the field "id" .* Written so far: 150 records\. Correct this/,
  )
  expect(Object.keys(await contents(store))).toHaveLength(150)
})

test('an abort signal stops the import', async () => {
  const controller = new AbortController()
  const work = importRecords(new ReferenceStore(new ReferenceModel()), numbered(1_000_000), {
    ...options,
    signal: controller.signal,
    onProgress: () => controller.abort(new DureError('aborted', 'interrupted')),
  })
  await expect(work).rejects.toThrow('interrupted')
})

test('an import into a partitioned keyspace sends full batches, each to one partition', async () => {
  await using cluster = await testCluster({ simulated: true, seed: 1 })
  const dure = await cluster.open()
  await dure.createKeyspace('split', { split: 'range', at: ['1', '2'] })
  const partitionCounts: number[] = []
  const store = replaceCalls(dure.store, {
    commit: (transaction, call) => {
      partitionCounts.push(new Set(transaction.operations.map(({ key }) => decodeKey(key).key[0])).size)
      return dure.store.commit(transaction, call)
    },
  })
  const target = await importTarget(store, { keyspace: 'split', template: '{id}' }, {})
  const records = numbered(300, (i) => `${i % 3}-${i}`)
  await importRecords(store, records, { ...options, keyspace: 'split', target })
  expect(partitionCounts).toEqual([1, 1, 1, 1, 1, 1])
  expect(await Array.fromAsync(dure.keyspace('split').list())).toHaveLength(300)
})
