import { isDeepStrictEqual } from 'node:util'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { BlockContext } from '../../../../src/blocks/core/block-context.ts'
import { ClaimSession } from '../../../../src/blocks/core/claim/claim-session.ts'
import type { ClaimedJob } from '../../../../src/blocks/queue/claim/claim-writer.ts'
import { ConcurrencySlots } from '../../../../src/blocks/queue/claim/concurrency-slots.ts'
import { JobClaimer } from '../../../../src/blocks/queue/claim/job-claimer.ts'
import { enqueue } from '../../../../src/blocks/queue/job-moves.ts'
import { kindOf, queuePrefix, rowKey, withoutLabel } from '../../../../src/blocks/queue/job-rows.ts'
import { hashOf, putNotice } from '../../../../src/blocks/queue/keys/group-rows.ts'
import { planKeysSql } from '../../../../src/engines/postgres/schema/plan-keys.ts'
import { startKeysSql } from '../../../../src/engines/postgres/schema/start-keys.ts'
import { text, utf8 } from '../../../../src/foundation/bytes.ts'
import { DureError } from '../../../../src/foundation/errors.ts'
import { type KeyStarts, keyStartsOf, type ServedKeys } from '../../../../src/ports/key-value/key-starts.ts'
import type { KeyValueStore, Operation } from '../../../../src/ports/key-value/key-value-store.ts'
import { limits } from '../../../../src/ports/key-value/limits.ts'
import { prefixRange } from '../../../../src/ports/key-value/prefix-range.ts'
import { SeededRandom } from '../../../../src/runtime/seeded-random.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { isLong } from '../../../support/size.ts'
import { NOW_MS, randomKeyRows } from './random-key-rows.ts'

const SEEDS = isLong ? 3_000 : 200
const FUNCTIONS = planKeysSql('dure') + startKeysSql('dure')

/** Each replaces a part of the SQL. */
const MUTANTS: Record<string, readonly [from: string, to: string]> = {
  'ignores the order of commits': ['versions[i] < versions[i - 1]', 'false'],
  'ignores an occupied slot': ['first_job = 3 as is_busy', 'false as is_busy'],
  'trusts an outdated scan': ['recorded[2] >= job_version', 'true'],
  'ignores the second job': ['first_job : first_job + 1', 'first_job : first_job'],
  'gives an idle key no head start': [' - 60000', ''],
  'starts a key ahead of waiting work': ['visit.place > frontier', 'false'],
  'keeps no slot for an unusual key': ['room > visit.unusual_count', 'room > 0'],
}

describe.runIf(requirePostgres())('keys that start in a claim on PostgreSQL', { timeout: 600_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  const random = new SeededRandom(1)
  let store: KeyValueStore
  let client: pg.Client
  let queueCount = 0
  beforeAll(async () => {
    await server.start()
    store = await server.open()
    client = new pg.Client(server.url)
    await client.connect()
  }, 60_000)
  afterAll(async () => {
    await client.end()
    await store.close()
    await server[Symbol.asyncDispose]()
  })

  /** A worker's claimer on a new queue, with a clock that stands still. It has read the queue's limits. */
  async function claimerWith(claimAndStart: KeyStarts['claimAndStart'], free: number) {
    const queue = `queue${++queueCount}`
    const replaced: Record<string | symbol, unknown> = { claimAndStart, subscribeToHints: undefined }
    const clock = { nowMs: NOW_MS, wallMs: () => clock.nowMs, monotonicMs: () => 0 }
    const context: BlockContext = {
      store: new Proxy(store, {
        get(target, name) {
          const value = name in replaced ? replaced[name] : Reflect.get(target, name)
          return typeof value === 'function' ? value.bind(target) : value
        },
      }),
      runtime: { clock, random, timer: () => ({ cancel() {} }) },
    }
    const session = new ClaimSession(context)
    const started: ClaimedJob[] = []
    const claimer = new JobClaimer({
      ...{ context, session, queue, where: queue, perKey: 'stored', scansLimits: false },
      slots: new ConcurrencySlots(free),
      onMalformed: async (rows) => void (await Promise.all(rows.map(({ row }) => store.delete(row.key)))),
      start: (job) => started.push(job),
    })
    const claim = async (written: readonly Operation[]): Promise<void> => {
      for (const { key } of written) claimer.noticeWritten(key)
      await claimer.claim(new AbortController().signal, false)
    }
    const setLimits = (perKey: object) => store.put(rowKey(queue, 'limits'), utf8(JSON.stringify(perKey)))
    const notice = putNotice(queue, hashOf('first'))
    await setLimits({ concurrency: 1 })
    const { version } = await commit([notice])
    await claim([notice])
    return { queue, version, clock, started, claim, setLimits, [Symbol.asyncDispose]: () => session.close() }
  }

  async function commit(operations: readonly Operation[]): Promise<{ readonly version: number }> {
    const result = await store.commit({ operations })
    return result.committed ? result : expect.unreachable()
  }

  const recording =
    (served: ServedKeys[]): KeyStarts['claimAndStart'] =>
    async (request, keys) => {
      const result = await keyStartsOf(store).claimAndStart!(request, keys)
      if (result.served !== undefined) served.push(result.served)
      return result
    }

  /** The rows of a queue's jobs and keys, without what differs between any two workers: their ids, and sequence numbers of now. */
  async function rowsOf(queue: string): Promise<Record<string, unknown>> {
    const rows: Record<string, unknown> = {}
    const prefix = queuePrefix(queue)
    for await (const row of store.range(prefixRange(prefix))) {
      const kind = kindOf(row.key)
      if (!['group', 'job', 'new', 'next', 'run', 'taken'].includes(kind)) continue
      const name = text(row.key.subarray(prefix.length)).replace(/(?<=^next\0..\0)(.{12}).{4}/, (all, due) =>
        Number.parseInt(due, 16) < NOW_MS ? all : due,
      )
      if (kind === 'run') {
        const [metadata, ...data] = text(withoutLabel(row).row.value).split('\n')
        rows[name] = [JSON.parse(metadata!), data]
      } else {
        const value = text(row.value).replace(/"process":\d+/, '')
        rows[name] = value.replace(/("dueAt":(\d+)),"order":\d+/, (all, due, atMs) =>
          Number(atMs) < NOW_MS ? all : due,
        )
      }
    }
    return rows
  }

  const describeStart = (job: ClaimedJob, queue: string) => ({
    ...job,
    key: text(job.key.subarray(queuePrefix(queue).length)),
    data: text(job.data),
    isUnordered: job.isUnordered ?? false,
    tenure: job.tenure?.untilMs,
    keyStateVersion: job.keyStateVersion === job.version,
    ...{ version: undefined, lease: undefined, session: undefined, sizeBytes: undefined, value: undefined },
  })

  /** Fills two queues alike. One worker claims with the SQL, and the other serves its keys with `planTurns`. */
  async function claimBothWays(seed: number, served: ServedKeys[] = []): Promise<unknown[]> {
    const free = 1 + (seed % 6)
    await using inSql = await claimerWith(recording(served), free)
    await using inWorker = await claimerWith(undefined, free)
    const workers = [inSql, inWorker]
    const commits = workers.map(({ queue }) => randomKeyRows(queue, seed, inWorker.version))
    // Shared commits give the rows of both queues the same versions.
    for (const [at, operations] of commits[0]!.entries()) await commit([...operations, ...commits[1]![at]!])
    return await Promise.all(
      workers.map(async ({ queue, claim, started }, at) => {
        await claim(commits[at]!.at(-1)!)
        const jobs = started.map((job) => [job.id, describeStart(job, queue)])
        return { started: Object.fromEntries(jobs), rows: await rowsOf(queue) }
      }),
    )
  }

  test('the SQL starts the same jobs and writes the same rows as planTurns', async () => {
    const served: ServedKeys[] = []
    for (let seed = 1; seed <= SEEDS; seed++) {
      const [inSql, inWorker] = await claimBothWays(seed, served)
      expect(inSql, `seed ${seed}`).toEqual(inWorker)
    }
    // SQL that left every key to the worker would pass too.
    const started = served.flatMap((each) => each.started)
    expect(started.filter(({ isOnly }) => isOnly).length).toBeGreaterThan(SEEDS / 10)
    expect(started.filter(({ hasNext }) => hasNext).length).toBeGreaterThan(SEEDS / 4)
    expect(served.flatMap(({ turns }) => turns).length).toBeGreaterThan(SEEDS / 20)
  })

  test.for(Object.entries(MUTANTS))('the comparison detects SQL that %s', async ([, [from, to]]) => {
    expect(FUNCTIONS).toContain(from)
    onTestFinished(async () => void (await client.query(FUNCTIONS)))
    await client.query(FUNCTIONS.replace(from, to))
    const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))
    for (let seed = 1; seed <= SEEDS; seed++) {
      const [inSql, inWorker] = await claimBothWays(seed)
      if (!isDeepStrictEqual(asJson(inSql), asJson(inWorker))) return
    }
    expect.unreachable('no seed has detected the mutant')
  })

  /** Adds one job to each of `count` keys. */
  async function addJobs(queue: string, count: number, data = utf8('1')): Promise<Operation[]> {
    const operations = Array.from({ length: count }, (_, at) => {
      const position = { id: `job${at}`, priority: 0, dueAt: NOW_MS - 1, order: at + 1 }
      return enqueue(queue, { ...position, group: `key${at}`, addedAt: NOW_MS - 1, begun: 0, data })
    }).flat()
    await commit(operations)
    return operations
  }

  test('a claim starts no more bytes than it may return, and the worker starts the rest', async () => {
    const served: ServedKeys[] = []
    await using worker = await claimerWith(recording(served), 50)
    await worker.claim(await addJobs(worker.queue, 50, new Uint8Array(16_000)))
    expect(served[0]!.started).toHaveLength(Math.ceil(limits.claimBytesMax / 16_100))
    expect(worker.started).toHaveLength(50)
  })

  test('turns and notices with foreign row keys are moved, and the other keys start', async () => {
    const queue = 'foreign'
    const hash = hashOf('key0')
    const { version } = await store.put(rowKey(queue, 'limits'), utf8('{"concurrency":1}'))
    const turns = [
      '',
      'x',
      `zz\0${'0'.repeat(16)}\0${'a'.repeat(12)}`,
      `09\0${'-'.repeat(16)}\0${'b'.repeat(12)}`,
    ]
    const foreign = [
      ...['', '\\'.repeat(12), 'é'.repeat(40)].map((name) => rowKey(queue, 'new', name)),
      ...turns.map((name) => rowKey(queue, 'next', name)),
    ]
    await commit(foreign.map((key) => ({ kind: 'put', key, value: utf8('') })))
    await addJobs(queue, 1)
    const selections = (['new', 'next'] as const).map((kind) => ({
      limit: 20,
      sources: [{ prefix: rowKey(queue, kind), from: utf8(''), into: rowKey(queue, 'taken', `${kind}\0`) }],
    }))
    const result = await keyStartsOf(store).claimAndStart!(
      { selections, label: utf8('worker\n') },
      { queuePrefix: queuePrefix(queue), limitsVersion: version, free: 20, now: { atMs: NOW_MS, order: 1 } },
    )
    expect(
      result.committed && result.selected.flatMap(({ rows }) => rows.map(({ key }) => text(key))).sort(),
    ).toEqual(foreign.map((key) => text(key)).sort())
    expect(result.served?.started.map(({ key }) => text(key))).toEqual([expect.stringContaining(hash)])
  })

  test('a key that jsonb cannot represent leaves the other keys to the SQL', async () => {
    const served: ServedKeys[] = []
    await using worker = await claimerWith(recording(served), 5)
    const position = { id: 'odd', priority: 0, dueAt: NOW_MS - 1 }
    const odd = enqueue(worker.queue, { ...position, group: '\0', addedAt: 1, begun: 0, data: utf8('1') })
    await commit(odd)
    await worker.claim([...odd, ...(await addJobs(worker.queue, 2))])
    expect(served[0]!.started).toHaveLength(2)
    expect(worker.started).toHaveLength(3)
  })

  test('a claim starts nothing under limits that have changed', async () => {
    const served: ServedKeys[] = []
    await using worker = await claimerWith(recording(served), 1)
    await worker.setLimits({ concurrency: 2 })
    await worker.claim(await addJobs(worker.queue, 1))
    await worker.claim([])
    expect(served).toEqual([])
    expect(worker.started).toMatchObject([{ id: 'job0', isUnordered: true }])
  })

  test('the jobs of a claim with an unknown outcome start, even if the clock has gone back', async () => {
    await using worker = await claimerWith(async (request, keys) => {
      await keyStartsOf(store).claimAndStart!(request, keys)
      worker.clock.nowMs -= 100
      throw new DureError('timeout', 'the response was lost', { outcome: 'unknown' })
    }, 1)
    const position = { id: 'delayed', priority: 0, dueAt: NOW_MS - 1 }
    const operations = enqueue(worker.queue, {
      ...position,
      group: 'a',
      addedAt: 1,
      begun: 0,
      data: utf8('1'),
    })
    await commit(operations)
    await worker.claim(operations)
    expect(worker.started).toMatchObject([{ id: 'delayed', slot: 0, begun: 1 }])
  })
})
