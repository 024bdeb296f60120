import type { Probe } from '../../../replicas/probe.ts'
import { StatementCache } from '../../../replicas/statement-cache.ts'
import { isReadOnlyStatement } from './read-only-statement.ts'

const REFRESH_MS = 60_000
/** Called volatile because their results change, and not for what they do. */
const WITHOUT_EFFECT = [
  'clock_timestamp',
  'gen_random_uuid',
  'pg_is_in_recovery',
  'pg_sleep',
  'random',
  'timeofday',
]

/** Which statements only read. The server tells which functions are declared to have no effect; one that it does not list may have one. */
export class StatementClassifier {
  #withoutSideEffects: ReadonlySet<string> = new Set()
  #aggregates: ReadonlySet<string> = new Set()
  readonly #cache = new StatementCache((text) =>
    isReadOnlyStatement(text, (name) => this.#withoutSideEffects.has(name)),
  )
  #readAtMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | undefined

  isReadOnly(text: string): boolean {
    return this.#cache.of(text)
  }

  /** The functions that make one value of many rows. Each refresh makes a new set. */
  get aggregates(): ReadonlySet<string> {
    return this.#aggregates
  }

  /** By whichever server is asked first. */
  refresh(probe: Probe): Promise<void> {
    if (performance.now() - this.#readAtMs < REFRESH_MS) return Promise.resolve()
    this.#refreshing ??= this.#read(probe).finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #read(probe: Probe): Promise<void> {
    const rows = await probe.rows(
      `select proname, bool_and(provolatile <> 'v') as is_harmless, bool_or(prokind in ('a', 'w')) as is_gathering
      from pg_proc group by proname`,
    )
    const named = (quality: string): readonly string[] =>
      rows.filter((row) => row[quality] === true).map(({ proname }) => proname as string)
    this.#withoutSideEffects = new Set([...named('is_harmless'), ...WITHOUT_EFFECT])
    this.#aggregates = new Set(named('is_gathering'))
    this.#cache.clear()
    this.#readAtMs = performance.now()
  }
}
