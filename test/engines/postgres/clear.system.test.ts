import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { decodeJob, encodeJob, jobKey, partRange } from '../../../src/blocks/queue/job-rows.ts'
import { isPage, nameOf, unpackPage } from '../../../src/blocks/queue/pages/read-pages.ts'
import { type Dure, open, type Queue } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { bulkCancellationsOf } from '../../../src/ports/key-value/bulk-cancellation.ts'
import { decodePage, pageName, pageText } from '../../../src/ports/key-value/outcome-page.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { ask } from '../../support/servers/ask.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

describe.runIf(requirePostgres())('clear() on the server', { timeout: 60_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  let dure: Dure
  /** A client whose store cannot cancel in bulk. */
  let oneByOne: Dure
  beforeAll(async () => {
    await server.start()
    dure = await open({ engine: postgres({ url: server.url }) })
    oneByOne = await open({ engine: postgres({ url: server.url }) })
    Object.assign(oneByOne.store, { cancelInBulk: undefined })
  }, 60_000)
  afterAll(async () => {
    await Promise.all([dure.close(), oneByOne.close()])
    await server[Symbol.asyncDispose]()
  })

  const rangeOf = (queue: string) => prefixRange(utf8(`+queue\0${queue}\0`))
  const rowsOf = (queue: string) => Array.fromAsync(dure.store.range(rangeOf(queue), { withExpiry: true }))

  /** Returns the rows without the time of the cancellation, and with the outcomes of each page in its place. */
  const stateOf = async (queue: string) =>
    (await rowsOf(queue))
      .flatMap((row) =>
        (isPage(row.key) ? unpackPage(queue, row) : [row]).map(({ key, value }) => ({
          key: text(key),
          value: text(value).replace(/^(\{"job":\[\d+),\d+/, '$1'),
          ttlHours: row.ttlMs && Math.round(row.ttlMs / 3_600_000),
        })),
      )
      .sort((left, right) => (left.key < right.key ? -1 : 1))

  /** Returns the result of `clear`, and the number of jobs that each step has cancelled on the server. */
  async function clear(queue: Pick<Queue<unknown>, 'clear'>) {
    using steps = vi.spyOn(bulkCancellationsOf(dure.store), 'cancelInBulk')
    const count = await queue.clear()
    return { count, steps: steps.mock.settledResults.map(({ value }) => value.count) }
  }

  test.for([{}, { keepMs: 0 }, { keepMs: 7_200_000 }])(
    'leaves the same rows as the client with %j',
    async (options) => {
      const name = `mixed-${Object.values(options).join('') || 'default'}`
      const queue = dure.queue<unknown>(name, options)
      for (let round = 0; round < 3; round++) {
        await queue.add({ to: '서울\n' })
        await queue.add(1, { name: '주문 "😀",\\"trace":"', attempts: 2 })
        await queue.add(2, { delayMs: 60_000 })
        await queue.add('x'.repeat(2_000))
        await queue.add('x'.repeat(20_000))
        await queue.add(3, { idempotencyKey: `once-${round}` })
        await queue.add(4, { uniqueKey: `unique-${round}` })
        await queue.add(5, { debounce: { key: `late-${round}`, delayMs: 60_000 } })
      }
      await queue.add(6, { priority: 5, expiresInMs: 1 })
      const job = decodeJob((await Array.fromAsync(dure.store.range(partRange(name, 'job'))))[1]!)
      for (const digit of '12') {
        const traced = {
          ...job,
          id: `traced-${digit}`,
          trace: `00-${digit.repeat(32)}-${digit.repeat(16)}-01`,
        }
        await dure.store.put(jobKey(name, traced), encodeJob(traced, job.data))
      }
      const foreign = [
        utf8(''),
        Uint8Array.of(0xff, 0x0a),
        utf8('{"id":"foreign-2","addedAt":xxxxxxxxxxxxx,"begun":0}\n1'),
      ]
      for (const [at, value] of foreign.entries())
        await dure.store.put(jobKey(name, { ...job, id: `foreign-${at}` }), value)
      await dure.store.put(partRange(name, 'job').from, utf8('no position'))
      const before = await rowsOf(name)

      // The three rounds have four jobs each that need nothing but an outcome.
      expect(await clear(queue)).toEqual({ count: 27, steps: [3 * 4 + 2 + 1] })
      const cleared = await stateOf(name)

      for (const { key } of await rowsOf(name)) await dure.store.delete(key)
      for (const { key, value, ttlMs } of before) await dure.store.put(key, value, ttlMs ? { ttlMs } : {})
      expect(await oneByOne.queue(name, options).clear()).toBe(27)
      expect(cleared).toEqual(await stateOf(name))
    },
  )

  test('takes bounded steps, whose changes reach watches and waiting callers', async () => {
    const queue = dure.queue<number>('long')
    const jobs = await queue.addMany(Array.from({ length: 4_500 }, (_, at) => at))
    await ask(server.url, "select dure.add_job('long', '1')")
    const ended = jobs[3_000]!.result().catch((error) => error.code)
    const rows = new Map((await rowsOf('long')).map(({ key, value }) => [text(key), text(value)]))
    const from = await dure.store.cursor()

    expect(await clear(queue)).toEqual({ count: 4_501, steps: [2_000, 2_000, 501] })

    expect(await ended).toBe('job-cancelled')
    const pages = await rowsOf('long')
    for (const { key, value } of pages) {
      const outcomes = decodePage(value)
      expect([nameOf(key), text(value)]).toEqual([pageName(outcomes), pageText(outcomes)])
    }
    expect(pages.length).toBeLessThan(200)
    let changes = 0
    for await (const change of dure.store.watch(rangeOf('long'), { from })) {
      if (change.kind === 'put') rows.set(text(change.key), text(change.value))
      else rows.delete(text(change.key))
      if (++changes === 4_501 + pages.length) break
    }
    expect(rows).toEqual(new Map((await rowsOf('long')).map(({ key, value }) => [text(key), text(value)])))
  })

  test('a job that a worker claims meanwhile runs, and is not cancelled', async () => {
    const queue = dure.queue<number>('raced')
    const jobs = await queue.addMany(Array.from({ length: 5_000 }, (_, at) => at))
    const ran = new Set<string>()
    const worker = await oneByOne
      .queue<number>('raced')
      .work(({ id }) => void ran.add(id), { concurrency: 50 })
    const { count } = await clear(queue)
    await worker.close()
    const cancelled = await Array.fromAsync(queue.list({ state: 'cancelled' }))
    expect(cancelled).toHaveLength(count)
    expect(cancelled.filter(({ id }) => ran.has(id))).toEqual([])
    expect(count + ran.size + (await queue.count()).waiting).toBe(jobs.length)
  })
})
