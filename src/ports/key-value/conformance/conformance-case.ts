import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError, type ErrorCode, type Outcome } from '../../../foundation/errors.ts'
import type { KeyValueStore, StoredRow } from '../key-value-store.ts'

/** A conformance test that is independent of any test runner. `run` throws if the engine violates the guarantee. */
export interface ConformanceCase {
  /** A sentence that describes the expected behaviour. `dure conformance --only` selects cases by name. */
  readonly name: string
  /** The guarantee that the case verifies. `dure conformance --only` also matches this string. */
  readonly guarantee: string
  /** The case is skipped unless all of these requirements are met (default: none). */
  readonly needs?: readonly Requirement[]
  run(context: ConformanceContext): Promise<void>
}

/** An optional engine guarantee, or an optional capability of the test environment. */
export type Requirement =
  | 'strongReads'
  | 'severalKeys'
  | 'watch'
  | 'leases'
  | 'idempotentRetries'
  | 'changeTracking'
  | 'abandon'
  | 'faults'

/** The clock that the store runs on. In a simulation it is virtual. */
export interface ConformanceClock {
  nowMs(): number
  sleep(ms: number): Promise<void>
}

export interface ConformanceContext {
  /** Opens a new client of the same data. The case closes it. */
  open(): Promise<KeyValueStore>
  /** A prefix unique to this run. All keys of the case start with it, so that cases can share a cluster. */
  readonly prefix: string
  readonly clock: ConformanceClock
  /** Disconnects a client permanently, as if its process had crashed: it releases nothing and sends nothing more. */
  readonly abandon?: ((store: KeyValueStore) => Promise<void>) | undefined
  /** Injects a fault that the engine must survive, such as a leader crash. Resolves when the fault is over. */
  readonly disturb?: (() => Promise<void>) | undefined
  /**
   * Throws if the history of concurrent clients is not linearizable. If omitted, only the assertions that need no
   * linearizability checker run.
   */
  readonly checkHistory?: ((history: readonly ObservedOperation[]) => void) | undefined
}

/** One call on one key. `call` and `return` are the indexes of its start and end in the global order of events. */
export interface ObservedOperation {
  readonly client: number
  readonly call: number
  readonly return: number
  readonly key: string
  readonly kind: 'get' | 'put' | 'delete'
  /** The value that a put wrote or a get returned. Undefined if the key was absent. */
  readonly value: string | undefined
  /** The version that a conditional write expected. Undefined for an unconditional write. */
  readonly ifVersion: number | undefined
  /** The version that a get or put returned. */
  readonly version: number | undefined
  readonly outcome: 'ok' | 'comparison-failed' | 'failed' | 'unknown'
}

/** Opens a client, passes it to `use`, and closes it afterwards. */
export async function withStore(
  context: ConformanceContext,
  use: (store: KeyValueStore, key: (name: string) => Uint8Array) => Promise<void>,
): Promise<void> {
  const store = await context.open()
  try {
    await use(store, (name) => utf8(context.prefix + name))
  } finally {
    await store.close()
  }
}

/** Writes one row per name, with the name as its value. Uses one commit if the engine supports multi-key commits. */
export async function fill(
  store: KeyValueStore,
  context: ConformanceContext,
  names: readonly string[],
): Promise<void> {
  const operations = names.map((name) => ({
    kind: 'put' as const,
    key: utf8(context.prefix + name),
    value: utf8(name),
  }))
  if (store.guarantees.commit === 'partition') await store.commit({ operations })
  else for (const operation of operations) await store.commit({ operations: [operation] })
}

export function expectEqual(found: unknown, expected: unknown, what: string): void {
  const foundText = show(found)
  const expectedText = show(expected)
  if (foundText !== expectedText) throw new Error(`${what}: expected ${expectedText}, found ${foundText}`)
}

export function expectTrue(condition: boolean, what: string): void {
  if (!condition) throw new Error(`expected: ${what}`)
}

/** Asserts that the call throws the expected error, and returns it. The message must contain `says`. */
export async function expectError(
  call: () => Promise<unknown>,
  expected: { readonly code: ErrorCode; readonly outcome: Outcome; readonly says?: string },
): Promise<DureError> {
  let result: unknown
  try {
    result = await call()
  } catch (error) {
    if (!(error instanceof DureError))
      throw new Error(`expected a DureError, found ${String(error)}`, { cause: error })
    const { code, outcome } = error
    expectEqual(
      { code, outcome },
      { code: expected.code, outcome: expected.outcome },
      `the error "${error.message}"`,
    )
    const { says } = expected
    if (says !== undefined)
      expectTrue(error.message.includes(says), `the message "${error.message}" contains "${says}"`)
    return error
  }
  throw new Error(`expected an error ${expected.code}, found ${show(result)}`)
}

/** Formats each row as `name = value`, without the case's key prefix. */
export const namesAndValues = (context: ConformanceContext, rows: readonly StoredRow[]): string[] =>
  rows.map(({ key, value }) => `${text(key).slice(context.prefix.length)} = ${text(value)}`)

function show(value: unknown): string {
  return JSON.stringify(value, (_, inner) => {
    if (inner instanceof Uint8Array)
      return inner.length > 100 ? `${inner.length} bytes` : `bytes ${inner.join(' ')}`
    return inner === undefined ? 'undefined' : inner
  })
}
