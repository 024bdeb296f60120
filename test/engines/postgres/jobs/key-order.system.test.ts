import { setImmediate } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Dure } from '../../../../src/entries/index.ts'
import { type KeyStarts, keyStartsOf } from '../../../../src/ports/key-value/key-starts.ts'
import { createOldSchema, dumpOf } from '../../../support/releases/old-schemas.ts'
import { migrateSchema } from '../../../support/servers/migrate-schema.ts'
import { createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import {
  PostgresServer,
  requirePostgres,
  runPostgresProgram,
} from '../../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../../support/servers/tcp-door.ts'
import { eventually } from '../../../support/waiting.ts'

const KEYS = 12

const queueOf = (dure: Dure) =>
  dure.queue<number>('jobs', { key: (number) => `key${number % KEYS}`, perKey: { concurrency: 1 } })
const numbers = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, at) => from + at)

/** Records the jobs of all workers. */
class Ledger {
  readonly ran: number[] = []
  readonly workers = new Set<Dure>()
  readonly #faults: string[] = []
  readonly #busyKeys = new Set<number>()

  work(dure: Dure) {
    const handle = async ({ data, attempt }: { data: number; attempt: number }): Promise<void> => {
      if (this.#busyKeys.has(data % KEYS)) this.#faults.push(`${data} ran beside another job of its key`)
      if (attempt !== 1) this.#faults.push(`${data} ran in attempt ${attempt}`)
      this.#busyKeys.add(data % KEYS)
      await setImmediate()
      this.#busyKeys.delete(data % KEYS)
      this.ran.push(data)
      this.workers.add(dure)
    }
    return queueOf(dure).work(handle, { concurrency: 3 })
  }

  /** Expects that the jobs below `count` run once, and those of each key in order and one at a time. */
  async expectInOrder(count: number): Promise<void> {
    const byKey = (all: readonly number[]) => all.toSorted((left, right) => (left % KEYS) - (right % KEYS))
    await eventually(() => byKey(this.ran)).toEqual(byKey(numbers(0, count)))
    expect(this.#faults).toEqual([])
  }
}

/** Counts the claims that have asked the store to start keys, and the jobs that it has started. */
function countStarts(dure: Dure): { claims: number; jobs: number } {
  const store = keyStartsOf(dure.store) as Required<KeyStarts>
  const claimAndStart = store.claimAndStart.bind(store)
  const counts = { claims: 0, jobs: 0 }
  vi.spyOn(store, 'claimAndStart').mockImplementation(async (request, keys) => {
    const result = await claimAndStart(request, keys)
    counts.claims++
    counts.jobs += result.served?.started.length ?? 0
    return result
  })
  return counts
}

describe.runIf(requirePostgres())('the order and limit of keys on PostgreSQL', { timeout: 120_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('they hold with two workers and two producers', async () => {
    const url = await createDatabase(server.url)
    const [other, current] = [await openOn(url), await openOn(url)]
    const starts = countStarts(current)
    const ledger = new Ledger()
    await Promise.all([ledger.work(other), ledger.work(current)])
    let count = 0
    for (let round = 0; round < 20 || starts.jobs < 50 || ledger.workers.size < 2; round++) {
      const added = numbers(count, count + 1 + ((7 * round) % 30))
      await queueOf(round % 2 === 0 ? other : current).addMany(added)
      count += added.length
      if (round % 4 === 3) await ledger.expectInOrder(count)
    }
    await ledger.expectInOrder(count)
  })

  test('they hold when the response to a claim that has started jobs is lost', async () => {
    const url = await createDatabase(server.url)
    await using door = await TcpDoor.before(new URL(url).host)
    await using dure = await openOn(url.replace(new URL(url).host, door.endpoint))
    const producer = queueOf(await openOn(url))
    const starts = countStarts(dure)
    const ledger = new Ledger()
    await producer.addMany(numbers(0, 20 * KEYS))
    // The first claim reads the limits, and the second starts keys.
    door.swallowAnswersTo((said) => said.includes('"limitsVersion"'))
    await ledger.work(dure)
    await eventually(() => door.hasSwallowed).toEqual(true)
    door.answerAgain()
    await ledger.expectInOrder(20 * KEYS)
    expect(starts.jobs).toBeGreaterThan(0)
  })

  test('they hold when a dump of 0.7.0 is restored and migrated under a running worker', async () => {
    const url = await createDatabase(server.url)
    await createOldSchema(url, '72005c79-keyed-jobs')
    await migrateSchema(url)
    const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warning.mockRestore())

    const dure = await openOn(url)
    const starts = countStarts(dure)
    const ledger = new Ledger()
    await ledger.work(dure)
    await ledger.expectInOrder(5 * KEYS)
    ledger.ran.length = 0
    starts.claims = 0
    // If this deadlocks with the worker, the worker's statement is the one that fails.
    const script = `set deadlock_timeout = '1min'; drop schema dure cascade; ${dumpOf('72005c79-keyed-jobs')}`
    runPostgresProgram('psql', ['-Xq1', '-v', 'ON_ERROR_STOP=1', '-f', '-', url], script)
    await migrateSchema(url)
    await ledger.expectInOrder(5 * KEYS)
    expect(starts.claims).toBeGreaterThan(0)
  })
})
