import { expect, test } from 'vitest'
import { rowKey } from '../../../src/blocks/queue/job-rows.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { DAY, fail, MINUTE, range, start } from '../../support/virtual-dure.ts'

test('an add is a duplicate while the job with its unique key waits, runs or retries', async () => {
  const { dure } = await start()
  const queue = dure.queue<string, string>('syncs')
  const first = await queue.add('first', { uniqueKey: 'a' })
  const add = () => queue.add('later', { uniqueKey: 'a' })
  const duplicates = [await add()]
  await queue.work((job) => dure.sleep(1_000).then(() => (job.data === 'first' ? fail() : job.data)), {
    backoffMs: 5_000,
  })
  for (const [afterMs, state] of [
    [1_500, 'delayed'],
    [600, 'running'],
  ] as const) {
    await dure.advance(afterMs)
    expect(await queue.get(first.id).state()).toMatchObject({ state, uniqueKey: 'a' })
    duplicates.push(await add())
  }
  expect(duplicates).toMatchObject(range(3).map(() => ({ id: first.id, isDuplicate: true })))
  await dure.advance(MINUTE)
  expect(await duplicates[0]!.result()).toBe('later')
  const next = await add()
  expect(next.isDuplicate).toBe(false)
  expect(next.id).not.toBe(first.id)
})

test.each(['done', 'confirmed', 'failed', 'skipped', 'cancelled', 'cleared', 'expired'])(
  'a unique key is free in a transaction as soon as its job is %s',
  async (ending) => {
    const { dure } = await start()
    const queue = dure.queue<string>('syncs')
    const options = { uniqueKey: 'a', ...(ending === 'expired' && { expiresInMs: 1_000 }) }
    const { id } = await queue.add('first', options)
    if (ending === 'cancelled') await queue.get(id).cancel()
    else if (ending === 'cleared') await queue.clear()
    else if (ending !== 'expired')
      await queue.work(
        async (job) => {
          if (ending === 'confirmed') await dure.transact((tx) => tx.confirm(job))
          else if (ending !== 'done') fail()
        },
        { attempts: 1, onError: () => (ending === 'skipped' ? 'skip' : 'retry') },
      )
    await dure.advance(2_000)
    await dure.transact((tx) => tx.add(queue, 'second', { ...options, delayMs: DAY }))
    expect(await dure.enqueued(queue)).toEqual(['second'])
  },
)

test('addMany and a transaction add one job for each unique key', async () => {
  const { dure } = await start()
  const queue = dure.queue<number>('syncs')
  const uniqueKey = (n: number) => (n < 0 ? undefined : `project-${n % 100}`)
  const existing = await queue.add(7, { uniqueKey: uniqueKey(7) })
  const added = await queue.addMany([...range(300), -1, -1], { uniqueKey })
  expect(added.filter(({ isDuplicate }) => !isDuplicate)).toHaveLength(101)
  expect([added[7]!.id, added[107]!.id, added[208]!.id]).toEqual([existing.id, existing.id, added[8]!.id])
  await dure.transact((tx) =>
    queue.addMany([1, 2, 3], { tx, uniqueKey: (n) => (n === 1 ? uniqueKey(n) : 'new') }),
  )
  expect((await queue.count()).waiting).toBe(103)
  // @ts-expect-error The compiler refuses it too.
  await expect(queue.addMany([1, 2], { uniqueKey: 'one' })).rejects.toThrow(
    'uniqueKey of addMany must be a function',
  )
})

test('concurrent adds with one unique key add one job', async () => {
  const { dure } = await start()
  const added = await Promise.all(range(20).map((n) => dure.queue('syncs').add(n, { uniqueKey: 'a' })))
  expect(added.filter(({ isDuplicate }) => !isDuplicate)).toHaveLength(1)
  expect(new Set(added.map(({ id }) => id)).size).toBe(1)
})

test('a replayed dead letter takes its unique key, and stays a dead letter while another job has it', async () => {
  const { dure, logged } = await start()
  const queue = dure.queue<number>('syncs')
  const worker = await queue.work(() => fail(), { attempts: 1 })
  for (const n of range(3)) {
    await queue.add(n, { uniqueKey: 'a' })
    await dure.advance(10)
  }
  await worker.close()
  expect(await queue.replayDeadLetters()).toBe(1)
  expect(await queue.count()).toMatchObject({ waiting: 1, failed: 2 })
  expect(logged('job-not-replayed')).not.toEqual([])
  expect((await queue.add(9, { uniqueKey: 'a' })).isDuplicate).toBe(true)
  const [letter] = await Array.fromAsync(queue.deadLetters())
  await expect(queue.get(letter!.id).retry()).rejects.toMatchObject({ code: 'not-unique' })
  await queue.clear()
  expect(await letter!.replay()).toBe(true)
})

test('an add frees a unique key whose job no longer exists', async () => {
  const { dure } = await start()
  await dure.store.put(rowKey('syncs', 'unique', 'a'), utf8('a-job-that-has-ended'))
  expect((await dure.queue('syncs').add(1, { uniqueKey: 'a' })).isDuplicate).toBe(false)
})

test('a unique key cannot be combined with another kind of deduplication', async () => {
  const queue = (await start()).dure.queue('syncs')
  await expect(queue.add(1, { uniqueKey: 'a', idempotencyKey: 'b' })).rejects.toThrow(
    'both uniqueKey and idempotencyKey',
  )
  await expect(queue.add(1, { uniqueKey: 'a', debounce: { key: 'b', delayMs: 1 } })).rejects.toThrow(
    'both debounce and uniqueKey',
  )
})

test('every kind of key may be as long as a file path', async () => {
  const { dure } = await start()
  const queue = dure.queue<string, string | undefined>('files')
  const [path, other] = ['a', 'b'].map((end) => `${'/폴더'.repeat(1_365)}${end}`) as [string, string]
  const kinds = {
    uniqueKey: (key: string) => ({ uniqueKey: key }),
    idempotencyKey: (key: string) => ({ idempotencyKey: key }),
    debounce: (key: string) => ({ debounce: { key, delayMs: 100 } }),
  }
  for (const [kind, optionsOf] of Object.entries(kinds)) {
    const added = []
    for (const key of [path, other, path]) added.push(await queue.add(kind, { key: path, ...optionsOf(key) }))
    expect(added.map(({ isDuplicate }) => isDuplicate)).toEqual([false, false, true])
    await expect(queue.add(kind, optionsOf(`${path}x`))).rejects.toThrow('1 to 4096 characters')
  }
  await queue.work((job) => job.key)
  await dure.advance(MINUTE)
  expect(await queue.result(path)).toBe(path)
  expect(await Array.fromAsync(queue.list({ key: path, state: 'done' }))).toHaveLength(6)
})

test('a transaction takes the unique key of an expired job, also for a job that cannot expire', async () => {
  const { dure } = await start()
  const queue = dure.queue<string>('syncs')
  await queue.add('first', { uniqueKey: 'a', expiresInMs: 1_000 })
  await dure.advance(2_000)
  await dure.transact((tx) => tx.add(queue, 'second', { uniqueKey: 'a' }))
  expect(await dure.enqueued(queue)).toEqual(['second'])
})

test('a replay takes the unique key of an expired job, and keeps it', async () => {
  const { dure } = await start()
  const queue = dure.queue<string>('syncs')
  const worker = await queue.work(() => fail(), { attempts: 1 })
  const failed = await queue.add('failed', { uniqueKey: 'a' })
  await dure.advance(10)
  await worker.close()
  const expired = await queue.add('expired', { uniqueKey: 'a', expiresInMs: 1_000 })
  await dure.advance(2_000)
  expect(await queue.get(failed.id).retry()).toBe(true)
  await expect(expired.result()).rejects.toMatchObject({ code: 'job-expired' })
  expect(await queue.add('later', { uniqueKey: 'a' })).toMatchObject({ id: failed.id, isDuplicate: true })
})

test('a job can confirm itself and add its successor with the same unique key, in one transaction', async () => {
  const { dure } = await start()
  const sync = dure.queue<number>('sync')
  const pages: number[] = []
  await sync.work((job) =>
    dure.transact((tx) => {
      pages.push(job.data)
      tx.confirm(job)
      for (const _ of [1, 2]) if (job.data < 3) tx.add(sync, job.data + 1, { uniqueKey: 'project' })
    }),
  )
  await sync.add(1, { uniqueKey: 'project' })
  await dure.drain()
  expect(pages).toEqual([1, 2, 3])
})
