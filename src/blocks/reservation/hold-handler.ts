import { errorDetails } from '../../foundation/error-details.ts'
import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import { copyValue } from '../../foundation/json/copy-value.ts'
import { uncheckedStore } from '../../ports/key-value/checked-store.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { Keyspace } from '../keyspace/keyspace.ts'
import { hiddenError } from '../service/incoming/hidden-error.ts'
import type { Tx } from '../transaction/tx.ts'
import type { HoldRetention } from './retention.ts'

/**
 * The request headers of try-confirm-cancel: the key of the hold (the tentative reservation), the phase, and the
 * retention if the reservation has `keepMs`.
 */
export const holdHeaders = { key: 'dure-hold', phase: 'dure-phase', retention: 'dure-retention' } as const

export type Phase = 'cancel' | 'confirm' | 'try'

/**
 * A participant's handlers for try-confirm-cancel (TCC). Each runs in a transaction that also records the phase, so it
 * takes effect once, even if requests are duplicated, delayed or reordered. `key` is the same in all three phases.
 */
export interface Holder<Body = unknown> {
  /** Places a hold on a resource. Throw to decline: then nothing is held, and the caller's `parts.try` rejects. */
  readonly try: (tx: Tx, body: Body, key: string) => unknown
  /** Makes the hold final. It must eventually succeed: after an error, the request is retried. */
  readonly confirm: (tx: Tx, body: Body, key: string) => unknown
  /** Releases the hold. It must eventually succeed: after an error, the request is retried. */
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
  /** Set if a confirm request was acknowledged without a record of its hold. */
  readonly isExpired?: true
}

/** How long a confirmed or cancelled hold is remembered by default, so that delayed requests are rejected. */
const RETENTION_MS = 7 * 24 * 60 * 60_000

const LATE_TRY: HoldResponse = {
  status: 409,
  text: 'the try arrived long after its reservation timed out: if it was not delayed, synchronize the clocks of both services',
}

/** Only a hold that was placed is confirmed, and its record cannot expire until then. So this request is a repeat. */
const LATE_CONFIRM: HoldResponse = { status: 200, text: 'confirmed', isExpired: true }

/** Returns the request handler of a participant in try-confirm-cancel. */
export function holdHandler<Body>(
  dure: Store,
  holder: Holder<Body>,
  onError?: (status: number, error: unknown) => void,
): (
  key: string | undefined,
  phase: string | undefined,
  body: Body,
  retention?: HoldRetention,
) => Promise<HoldResponse> {
  const states = new Keyspace<HoldState>(uncheckedStore(dure.store), 'dure-holds')
  return async (key, phase, provided, retention) => {
    const body = copyValue(provided)
    if (!key || !isPhase(phase)) {
      return {
        status: 400,
        text: 'this endpoint is a participant in reservations: call it with `dure.reserve`',
      }
    }
    try {
      return await dure.transact(async (tx) => {
        const { value: before } = await tx.get(states, key)
        if (before === undefined && retention?.mayHaveExpired()) {
          if (phase === 'try') return LATE_TRY
          if (phase === 'confirm') return LATE_CONFIRM
        }
        const next = transition(phase, before)
        if (typeof next === 'object') return next
        // If a cancel request arrives before its try request, skip the handler; the recorded state will reject the late
        // try. The handler gets a copy of the body, so that a retry of the transaction does not see this attempt's
        // mutations.
        if (phase !== 'cancel' || before !== undefined) await holder[phase](tx, copyValue(body), key)
        tx.put(states, key, next, next === 'tried' ? {} : { ttlMs: retention?.ttlMs() ?? RETENTION_MS })
        return { status: 200, text: next }
      })
    } catch (error) {
      const response = errorResponse(phase, error)
      // Report the error to `onError`, unless the application threw it in `try`, which is the normal way to decline a
      // reservation. Evident bugs, such as a `TypeError`, are reported even then.
      if (phase !== 'try' || error instanceof DureError || BUGS.has(errorDetails(error).name))
        onError?.(response.status, error)
      return response
    }
  }
}

const BUGS: ReadonlySet<string> = new Set(['TypeError', 'ReferenceError', 'SyntaxError'])

/**
 * The `DureError` codes that count as declining the hold when the `try` handler throws them: a schema rejected the
 * value, or a resource was not available.
 */
const DECLINING: readonly ErrorCode[] = ['invalid', 'comparison-failed', 'not-acquired']

/**
 * Builds the HTTP response for an error. It includes the message of an application error, but never that of a
 * `DureError`.
 */
function errorResponse(phase: Phase, error: unknown): HoldResponse {
  if (!(error instanceof DureError))
    return { status: phase === 'try' ? 409 : 500, text: errorDetails(error).message }
  return phase === 'try' && DECLINING.includes(error.code)
    ? { status: 409, text: 'Conflict' }
    : hiddenError(error)
}

/** Returns the next state of the hold, or the response if the request changes nothing. */
function transition(phase: Phase, before: HoldState | undefined): HoldState | HoldResponse {
  const done = { try: 'tried', confirm: 'confirmed', cancel: 'cancelled' } as const
  if (before === done[phase] || (phase === 'try' && before === 'confirmed'))
    return { status: 200, text: before }
  if (before === 'cancelled' || before === 'confirmed')
    return { status: 409, text: `the hold is already ${before}` }
  if (phase === 'confirm' && before === undefined) return { status: 409, text: 'there is no hold to confirm' }
  return done[phase]
}

export const isPhase = (phase: string | undefined): phase is Phase =>
  phase === 'try' || phase === 'confirm' || phase === 'cancel'
