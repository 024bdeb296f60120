import { copyValue } from '../../foundation/copy-value.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { Keyspace } from '../keyspace/keyspace.ts'
import { hiddenError } from '../service/incoming/hidden-error.ts'
import type { Tx } from '../transaction/tx.ts'

/** By which a participant knows what it is asked. */
export const holdHeaders = { key: 'dure-hold', phase: 'dure-phase' } as const

export type Phase = 'cancel' | 'confirm' | 'try'

/**
 * What a service does when it takes part in reservations. Each runs in a transaction that notes it, so it happens once, whatever is sent twice, late or in another order. `key` is
 * the same in all three.
 */
export interface Holder<Body = unknown> {
  /** Sets something aside. What it throws is the answer "no": then nothing was set aside, and all others are cancelled. */
  readonly try: (tx: Tx, body: Body, key: string) => unknown
  /** Takes what was set aside. It must not fail, and is asked again when it does. */
  readonly confirm: (tx: Tx, body: Body, key: string) => unknown
  /** Gives back what was set aside. It must not fail, and is asked again when it does. */
  readonly cancel: (tx: Tx, body: Body, key: string) => unknown
}

interface Store {
  readonly store: KeyValueStore
  transact<Result>(run: (tx: Tx) => Result | Promise<Result>): Promise<Result>
}

type HoldState = 'cancelled' | 'confirmed' | 'tried'

export interface HoldResponse {
  readonly status: number
  readonly text: string
}

/** Requests that are late are refused for as long as this. */
const RETENTION_MS = 7 * 24 * 60 * 60_000

/** Answers what a participant is asked. */
export function holdHandler<Body>(
  dure: Store,
  holder: Holder<Body>,
  onError?: (status: number, error: unknown) => void,
): (key: string | undefined, phase: string | undefined, body: Body) => Promise<HoldResponse> {
  const states = new Keyspace<HoldState>(dure.store, 'dure-holds')
  return async (key, phase, provided) => {
    const body = copyValue(provided)
    if (!key || !isPhase(phase)) {
      return { status: 400, text: `this takes part in reservations: call it by \`dure.reserve\`` }
    }
    try {
      return await dure.transact(async (tx) => {
        const { value: before } = await tx.get(states, key)
        const next = transition(phase, before)
        if (typeof next === 'object') return next
        // A cancellation may come before what it cancels: then there must never be anything.
        // The transaction may run again, and must not see what this attempt did to the body.
        if (phase !== 'cancel' || before !== undefined) await holder[phase](tx, copyValue(body), key)
        tx.put(states, key, next, next === 'tried' ? {} : { ttlMs: RETENTION_MS })
        return { status: 200, text: next }
      })
    } catch (error) {
      const response = errorResponse(phase, error)
      // What the application throws in `try` is its regular "no", unless it is evidently a bug.
      if (phase !== 'try' || error instanceof DureError || BUGS.has(errorDetails(error).name))
        onError?.(response.status, error)
      return response
    }
  }
}

const BUGS: ReadonlySet<string> = new Set(['TypeError', 'ReferenceError', 'SyntaxError'])

/** In `try` these mean "no" as well: a schema refused the new value, or something was not available. */
const DECLINING: readonly ErrorCode[] = ['invalid', 'comparison-failed', 'not-acquired']

/** The caller sees the message of an error of the application, but never that of a `DureError`. */
function errorResponse(phase: Phase, error: unknown): HoldResponse {
  if (!(error instanceof DureError))
    return { status: phase === 'try' ? 409 : 500, text: errorDetails(error).message }
  return phase === 'try' && DECLINING.includes(error.code)
    ? { status: 409, text: 'Conflict' }
    : hiddenError(error)
}

/** What it is then, or the answer when nothing is to be done. */
function transition(phase: Phase, before: HoldState | undefined): HoldState | HoldResponse {
  const done = { try: 'tried', confirm: 'confirmed', cancel: 'cancelled' } as const
  if (before === done[phase] || (phase === 'try' && before === 'confirmed'))
    return { status: 200, text: before }
  if (before === 'cancelled' || before === 'confirmed') return { status: 409, text: `it is ${before}` }
  if (phase === 'confirm' && before === undefined) return { status: 409, text: 'nothing was set aside' }
  return done[phase]
}

const isPhase = (phase: string | undefined): phase is Phase =>
  phase === 'try' || phase === 'confirm' || phase === 'cancel'
