import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import type { SchemaOption } from '../keyspace/standard-schema.ts'

export interface CacheOptions<Value, SchemaInput = never> {
  /** How long a value is fresh after it was written. */
  readonly ttlMs: number
  /** How long `getOrCompute` still returns a value after its `ttlMs`, while it computes the next one (default 0). */
  readonly staleMs?: number | undefined
  /** Approximate limit on the stored keys and values of all processes. The oldest are evicted. No limit by default. */
  readonly sizeBytesMax?: number | undefined
  /** Serves values from this process's memory, and so may miss another process's write, for this long (default 0). */
  readonly localMs?: number | undefined
  /** How long the store may answer nothing before `get` and `getOrCompute` continue without it (default 500). */
  readonly storeTimeoutMs?: number | undefined
  /** How long a computation may run before its signal aborts and its callers get `timeout` (default 60,000). */
  readonly computeTimeoutMs?: number | undefined
  /** A Standard Schema that validates values when they are written and read. A stored value that fails validation is a miss. */
  readonly schema?: SchemaOption<Value, SchemaInput> | undefined
}

export type CacheSettings = Readonly<Record<Exclude<keyof CacheOptions<unknown>, 'schema'>, number>>

const DAY_MS = 86_400_000
const names: Names<CacheOptions<unknown>> = {
  ttlMs: true,
  staleMs: true,
  sizeBytesMax: true,
  localMs: true,
  storeTimeoutMs: true,
  computeTimeoutMs: true,
  schema: true,
}
const synonyms: Misplaced = { max: { meant: 'sizeBytesMax' }, maxSize: { meant: 'sizeBytesMax' } }

export function settingsOf(options: CacheOptions<unknown>): CacheSettings {
  checkNames('the options of dure.cache', options, names, synonyms)
  const integer = (name: keyof CacheSettings, [min, max]: [number, number], fallback?: number): number => {
    const value = options?.[name] ?? fallback
    if (value !== undefined && Number.isInteger(value) && value >= min && value <= max) return value
    refuseArgument(`${name} is ${described(value)}`, `use an integer from ${min} to ${max}`)
  }
  const ttlMs = integer('ttlMs', [limits.ttlMsMin, limits.ttlMsMax])
  return {
    ttlMs,
    staleMs: integer('staleMs', [0, limits.ttlMsMax - ttlMs], 0),
    sizeBytesMax: integer('sizeBytesMax', [1, Number.MAX_SAFE_INTEGER], Number.MAX_SAFE_INTEGER),
    localMs: integer('localMs', [0, limits.ttlMsMax], 0),
    storeTimeoutMs: integer('storeTimeoutMs', [1, DAY_MS], 500),
    computeTimeoutMs: integer('computeTimeoutMs', [1, DAY_MS], 60_000),
  }
}
