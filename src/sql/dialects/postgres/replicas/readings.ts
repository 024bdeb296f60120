import { JudgedTexts } from '../../../replicas/judged-texts.ts'
import type { Probe } from '../../../replicas/probe.ts'
import { isReading } from './reading-statement.ts'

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
export class Readings {
  #harmless: ReadonlySet<string> = new Set()
  #gathering: ReadonlySet<string> = new Set()
  readonly #known = new JudgedTexts((text) => isReading(text, (name) => this.#harmless.has(name)))
  #readAtMs = Number.NEGATIVE_INFINITY
  #reading: Promise<void> | undefined

  has(text: string): boolean {
    return this.#known.of(text)
  }

  /** The functions that make one value of many rows. Each refresh makes a new set. */
  get gathering(): ReadonlySet<string> {
    return this.#gathering
  }

  /** By whichever server is asked first. */
  refresh(probe: Probe): Promise<void> {
    if (performance.now() - this.#readAtMs < REFRESH_MS) return Promise.resolve()
    this.#reading ??= this.#read(probe).finally(() => {
      this.#reading = undefined
    })
    return this.#reading
  }

  async #read(probe: Probe): Promise<void> {
    const rows = await probe.rows(
      `select proname, bool_and(provolatile <> 'v') as is_harmless, bool_or(prokind in ('a', 'w')) as is_gathering
      from pg_proc group by proname`,
    )
    const named = (quality: string): readonly string[] =>
      rows.filter((row) => row[quality] === true).map(({ proname }) => proname as string)
    this.#harmless = new Set([...named('is_harmless'), ...WITHOUT_EFFECT])
    this.#gathering = new Set(named('is_gathering'))
    this.#known.clear()
    this.#readAtMs = performance.now()
  }
}
