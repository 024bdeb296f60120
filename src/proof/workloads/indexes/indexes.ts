import type { BlockContext } from '../../../blocks/core/block-context.ts'
import { Monitor } from '../../../blocks/core/monitor.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { DureError } from '../../../foundation/errors.ts'
import { NAME_CHARACTERS_MAX } from '../../../foundation/resource-name.ts'
import { counted } from '../../../foundation/text/counted.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { AnomalyList, conclude } from '../../verify/checks/anomaly-list.ts'
import { operationsOf, spentOn } from '../../verify/checks/client-operations.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import { fail, ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import { type Answer, PREPARE_TIMEOUT_MS, type Workload } from '../workload.ts'
import {
  compareWithScans,
  type Difference,
  differenceKinds,
  findDuplicates,
  type Item,
  type Row,
} from './compare-with-scan.ts'

/**
 * The number of rows that the load keeps writing. Their keys start with `hot`, and their field `n` is below `VALUES`.
 */
const HOT_ROWS = 12
const VALUES = 8
const CODES = 6
/**
 * The number of rows that are written only during setup. There are enough that an index build needs many commits, and
 * has to checkpoint its progress.
 */
const COLD_ROWS = 350
const TTL_MS = 150
/** No row expires sooner by its writer's clock, which may drift from that of the store. */
const LIFETIME_MS_MIN = 0.9 * TTL_MS
/** The number of calls between simulated application releases. Each release rebuilds the index named `late`. */
const CALLS_PER_RELEASE = 80
/** Errors that no fault of the store can explain. */
const UNEXPECTED: readonly string[] = ['invalid', 'corrupt', 'internal']

/**
 * Processes write rows with and without declaring the indexes, some with a TTL, while they upgrade one by one to releases
 * that add and then rebuild an index. Every index read must agree with full scans before and after it.
 */
export const indexes: Workload = {
  name: 'indexes',
  description:
    'writes rows with and without their indexes, during online builds; index reads agree with full scans',
  plan({ prefix }) {
    const name = `indexes-${prefix.replaceAll(/[^a-z0-9]/g, '-')}`.slice(0, NAME_CHARACTERS_MAX)
    let calls = 0
    const ages: Ages = []
    const write = (f: string) =>
      repeat(({ random }) => {
        const [key, n, code, kind] = [HOT_ROWS, VALUES, 2 * CODES, 5].map((count) =>
          random.integer(0, count - 1),
        )
        return { f, value: [key!, n!, code! < CODES ? code! : null, ['delete', 'expiring'][kind!] ?? 'put'] }
      })
    const compare = repeat(({ random }) => {
      const index = ['late', 'code', 'code'][random.integer(0, 7)] ?? 'n'
      return { f: 'compare', value: [index, random.integer(0, VALUES / 2), random.integer(0, 3)] }
    })
    const last = repeat(() => ({ f: 'compare-all', value: null }))
    return {
      load: mix([write('write'), write('write'), write('write-foreign'), compare]),
      finalReads: retried(limit(1, last)),
      atLeast: { write: 10, 'write-foreign': 5, compare: 5, 'compare-all': 1 },
      prepare: (store, runtime) => new Program({ store, runtime }, name, ages).prepare(),
      open({ store, runtime }) {
        const program = new Program({ store, runtime }, name, ages)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            const release = 1 + Math.floor(calls++ / CALLS_PER_RELEASE)
            try {
              if (f === 'compare') return ok(await program.compare(value as ReadRequest, release, timeoutMs))
              if (f === 'compare-all') return ok(await program.compareAll(timeoutMs))
              await program.write(value as WriteRequest, f === 'write-foreign', timeoutMs)
              return ok([])
            } catch (error) {
              return answerTo(error)
            }
          },
        }
      },
      check: checkIndexes,
    }
  },
}

/** For each `ttlId`, returns the milliseconds since that write began, by the clock of its writer. */
type Ages = (() => number)[]

type WriteRequest = readonly [
  key: number,
  n: number,
  code: number | null,
  kind: 'put' | 'expiring' | 'delete',
]
/** Bit 0 of `style` reverses the order, and bit 1 makes the pages small. */
type ReadRequest = readonly [index: 'n' | 'code' | 'late', from: number, style: number]

function answerTo(error: unknown): Answer {
  if (!(error instanceof DureError)) throw error
  if (error.code === 'not-unique' || error.code === 'comparison-failed') return fail(error.code)
  if (UNEXPECTED.includes(error.code)) return ok([['index-error', error.message]])
  throw error
}

/**
 * One simulated application process. It upgrades to the newest release only when it reads the index `late`, so
 * processes of several releases write at the same time.
 */
class Program {
  readonly #context: BlockContext
  readonly #plain: Keyspace<Item>
  readonly #ages: Ages
  #indexed!: Keyspace<Item>
  #release = -1

  constructor(context: BlockContext, name: string, ages: Ages) {
    this.#ages = ages
    // Use a monitor that reports nothing: this workload deliberately writes without declaring the indexes, which can
    // create duplicates.
    this.#context = { ...context, monitor: new Monitor(undefined) }
    this.#plain = new Keyspace<Item>(context.store, name)
    this.#upgrade(0)
  }

  /**
   * Builds the initial indexes and then loads the setup rows, so that the unique index is enforced from the first
   * write.
   */
  async prepare(): Promise<void> {
    const options = { timeoutMs: PREPARE_TIMEOUT_MS }
    await this.#indexed.index('code').ready(options)
    for (let first = 0; first < COLD_ROWS; first += 25) {
      const put = (i: number) =>
        ({ kind: 'put', key: `cold${i}`, value: { n: VALUES + (i % 50), isForeign: false } }) as const
      await this.#indexed.commit(
        { operations: Array.from({ length: 25 }, (_, i) => put(first + i)) },
        options,
      )
    }
  }

  async write([key, n, code, kind]: WriteRequest, isForeign: boolean, timeoutMs: number): Promise<void> {
    const keyspace = isForeign ? this.#plain : this.#indexed
    if (kind === 'delete') return void (await keyspace.delete(`hot${key}`, { timeoutMs }))
    const expires = kind === 'expiring'
    const item = { n, isForeign, ...(expires && { ttlId: this.#startTtl() }), ...(code !== null && { code }) }
    const options = { timeoutMs, ...(expires && { ttlMs: TTL_MS }) }
    if (isForeign || code === null) return void (await keyspace.put(`hot${key}`, item, options))
    const rows = await this.#scan('hot', timeoutMs)
    const startVersion = Math.max(0, ...rows.map(({ version }) => version))
    const { value, version = absent } = rows.find((row) => row.key === `hot${key}`) ?? {}
    const keptCode = value?.code === code
    await keyspace.put(`hot${key}`, { ...item, keptCode, startVersion }, { ...options, ifVersion: version })
  }

  async compare(
    [index, from, style]: ReadRequest,
    release: number,
    timeoutMs: number,
  ): Promise<Difference[]> {
    if (index === 'late') this.#upgrade(release)
    const by = this.#definitions[index].by
    // Reads of the index named `late` include the many setup rows, so they always use large pages. Reads of other
    // indexes cover only the few `hot` rows.
    const [to, prefix] = index === 'late' ? [Number.MAX_SAFE_INTEGER, ''] : [VALUES, 'hot']
    const range = { from, to, reverse: style % 2 === 1, limit: style < 2 || index === 'late' ? 1_000 : 3 }
    const before = await this.#scan(prefix, timeoutMs)
    const pages: (readonly Row[])[] = []
    let next: string | undefined
    do {
      const page = await this.#indexed.index(index).list({ ...range, after: next, timeoutMs })
      pages.push(page.entries)
      next = page.next
    } while (next !== undefined)
    const after = await this.#scan(prefix, timeoutMs)
    const selects = (item: Item): number | undefined => {
      const value = by(item)
      return value !== undefined && value >= from && value < to ? value : undefined
    }
    const mayHaveExpired = ({ ttlId }: Item): boolean =>
      ttlId !== undefined && this.#ages[ttlId]!() >= LIFETIME_MS_MIN
    return [
      ...compareWithScans({ index, selects, reverse: range.reverse, before, pages, after, mayHaveExpired }),
      ...findDuplicates(after, mayHaveExpired),
    ]
  }

  /** Compares every index with a full scan, acting as a program release that is newer than all others. */
  async compareAll(timeoutMs: number): Promise<Difference[]> {
    const differences: Difference[] = []
    for (const index of ['n', 'code', 'late'] as const)
      differences.push(...(await this.compare([index, 0, 0], 1_000_000, timeoutMs)))
    return differences
  }

  get #definitions() {
    const version = this.#release
    return {
      n: { by: ({ n }: Item) => n },
      code: { by: ({ code }: Item) => code, unique: true },
      // Each version of this index orders the rows differently, so the check notices an entry left by an older version.
      late: { by: ({ n }: Item) => (n + version) % 13, version },
    }
  }

  #startTtl(): number {
    const { clock } = this.#context.runtime
    const startMs = clock.monotonicMs()
    return this.#ages.push(() => clock.monotonicMs() - startMs) - 1
  }

  #upgrade(release: number): void {
    if (release <= this.#release) return
    this.#release = release
    const { late, ...first } = this.#definitions
    const indexes = release === 0 ? first : { ...first, late }
    this.#indexed = new Keyspace<Item>(this.#context.store, this.#plain.name, { indexes }, this.#context)
  }

  async #scan(prefix: string, timeoutMs: number): Promise<Row[]> {
    return Array.fromAsync(this.#plain.list({ prefix, timeoutMs }))
  }
}

/**
 * The clients compare indexes with scans themselves, because recording the scans would make the history too large.
 * Each response lists the differences that its client found.
 */
function checkIndexes(history: RecordedHistory): CheckResult {
  const anomalies = new AnomalyList(differenceKinds, {})
  const calls = operationsOf(history, ['write', 'write-foreign', 'compare', 'compare-all'])
  const answered = calls.filter(({ outcome }) => outcome === 'ok')
  for (const { answer, call } of answered) {
    for (const [kind, explanation] of answer as readonly Difference[])
      anomalies.add(kind, () => ({ explanation, events: [call] }))
  }
  const reads = operationsOf(history, ['compare', 'compare-all']).filter(({ outcome }) => outcome === 'ok')
  return conclude(anomalies, {
    subject: 'The indexes',
    unknown: undefined,
    valid: `${counted(reads.length, 'index read')}, all of which agree with full scans.`,
    spent: spentOn(calls.length, HOT_ROWS),
  })
}
