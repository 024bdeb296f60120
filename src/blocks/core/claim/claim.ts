import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { described } from '../../../foundation/text/described.ts'
import type {
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'

/**
 * Temporary ownership of a lock, a leadership, a job or an event, which may later pass to another process.
 *
 * The signal fires when the claim is lost or may be lost; use it to stop work early. Data is protected by the store,
 * which refuses writes made with `{ holding: claim }` once the claim has passed on. To protect data elsewhere, store
 * the `token` with each change, and refuse changes with a smaller one.
 */
export interface Claim {
  /** Aborts when the claim is lost or may be lost. Use it to stop work early. */
  readonly signal: AbortSignal
  /** The fencing token: greater than the token of every previous holder. */
  readonly token: number
}

/**
 * The operations that complete a job or an event, so that a transaction can commit them together with its own writes.
 */
export interface Confirmation {
  readonly operations: readonly Operation[]
  /** Rows that must be unchanged, besides those of the claim. */
  readonly conditions?: readonly Comparison[]
  /** Further such rows, which are left out if the application's reads fill the commit. */
  readonly optionalConditions?: readonly Comparison[]
  /** Called when the operations have been committed. */
  readonly confirmed?: () => void
  /**
   * Called when the operations have joined an SQL transaction. The application commits that one, and may not notice a
   * rollback, so only the store can tell whether the confirmation happened.
   */
  readonly joinedSql?: () => void
  /** Returns a confirmation that also stores this result, which is serialized at the call. For jobs and steps. */
  readonly withResult?: (result: unknown) => Confirmation
  /**
   * Called just before a commit that requires this claim, and throws if the claim has ended. It is needed for claims
   * that can end without a change to their rows, which the commit's version checks would not detect. Call the returned
   * function once the commit's outcome is known.
   */
  readonly beforeCommit?: () => (isCommitted: boolean) => void
}

export interface ClaimState {
  readonly store: KeyValueStore
  /**
   * The keys and versions of the rows that represent the claim. The claim is held as long as these rows are unchanged.
   */
  readonly rows: readonly Comparison[]
  /** A function is called by each `tx.confirm`. */
  readonly confirmation: Confirmation | (() => Confirmation) | undefined
  /** The signal for `unwatchedSignal`, if the claim records its reads without a `WatchedSignal`. */
  readonly signal?: AbortSignal
}

/** Returns the internal state of a claim, or undefined for a value that `claimOf` did not create. */
const stateOf = (claim: unknown): ClaimState | undefined =>
  (claim as { readonly [internal]?: ClaimState } | null | undefined)?.[internal]

/**
 * A claim that creates its abort signal on demand. It is a class because a getter on a prototype is ten times cheaper
 * than a getter defined on each object.
 */
class LazyClaim implements Claim {
  readonly token: number
  readonly #signal: () => AbortSignal

  constructor(signal: () => AbortSignal, token: number) {
    this.#signal = signal
    this.token = token
  }

  get signal(): AbortSignal {
    return this.#signal()
  }
}

/** The state of a claim that other rows represent once it has outlasted its lease. */
class ChangingState implements ClaimState {
  readonly store: KeyValueStore
  readonly confirmation: ClaimState['confirmation']
  readonly #rows: () => readonly Comparison[]

  constructor(
    store: KeyValueStore,
    rows: () => readonly Comparison[],
    confirmation: ClaimState['confirmation'],
  ) {
    this.store = store
    this.confirmation = confirmation
    this.#rows = rows
  }

  get rows(): readonly Comparison[] {
    return this.#rows()
  }
}

/**
 * Creates a claim from the rows that were written to acquire it. The highest row version becomes the fencing token.
 * Pass a function as `signal` to create the signal lazily, and as `rows` if they can change. A handler's claim gets a
 * `WatchedSignal`.
 */
export function claimOf(
  store: KeyValueStore,
  rows: readonly Comparison[] | (() => readonly Comparison[]),
  signal: AbortSignal | (() => AbortSignal) | WatchedSignal,
  confirmation?: ClaimState['confirmation'],
): Claim {
  const state =
    typeof rows === 'function' ? new ChangingState(store, rows, confirmation) : { store, rows, confirmation }
  const token = Math.max(...state.rows.map(({ version }) => version))
  // The internal state is not enumerable, so that a copy such as `{ ...claim }` is not accepted as a claim.
  return Object.defineProperty(bareClaim(signal, token), internal, { value: state satisfies ClaimState })
}

function bareClaim(signal: AbortSignal | (() => AbortSignal) | WatchedSignal, token: number): Claim {
  if (typeof signal === 'function') return new LazyClaim(signal, token)
  if (!('signalRead' in signal)) return { signal, token }
  // Turning an existing property into an accessor would make every later access to the object slow.
  const claim = Object.defineProperty({ token }, WATCHED, { value: { source: signal, watched: signal } })
  return Object.defineProperty(claim, 'signal', WATCHED_SIGNAL) as Claim
}

/**
 * Returns the operations that complete the claimed job or event. Throws `invalid` if the value is not a claim of this
 * store, or is a lock or a leadership, which has nothing to complete.
 */
export function confirmationOf(
  claim: Claim,
  store: KeyValueStore,
): Confirmation & { readonly comparisons: readonly Comparison[] } {
  const comparisons = comparisonsOf([claim], store, 'the argument of tx.confirm')
  const found = stateOf(claim)?.confirmation
  const confirmation = typeof found === 'function' ? found() : found
  if (confirmation !== undefined)
    return { ...confirmation, comparisons: comparisons.concat(confirmation.conditions ?? []) }
  throw new DureError(
    'invalid',
    'tx.confirm was given a lock or a leadership: pass the job, step or event that the handler received',
  )
}

export const claimsOf = (holding: Claim | readonly Claim[] | undefined): readonly Claim[] =>
  holding === undefined ? [] : Array.isArray(holding) ? holding : [holding as Claim]

/** A handler may catch the error of a write and stop early, so it counts as a read of the signal. See `WatchedSignal`. */
export function noteFailedWrite(claims: readonly Claim[]): void {
  for (const claim of claims) void claim.signal
}

/**
 * Calls the `beforeCommit` hooks of `claims`, and then runs `commit`, a write that requires those claims. Pass
 * `isFinal: false` if an enclosing transaction can still roll the write back. Throws `lease-lost` if a claim is known
 * to have ended.
 */
export async function commitHolding<Result extends Pick<CommitResult, 'committed'>>(
  claims: readonly Claim[],
  commit: () => Promise<Result>,
  isFinal = true,
): Promise<Result> {
  const waiting = claims.map((claim) => {
    const found = stateOf(claim)?.confirmation
    return typeof found === 'function' ? undefined : found?.beforeCommit?.()
  })
  let isSettled = false
  let isCommitted = false
  try {
    const result = await commit()
    isCommitted = result.committed
    isSettled = isFinal || !result.committed
    return result
  } catch (error) {
    isSettled = error instanceof DureError && error.outcome === 'failed'
    noteFailedWrite(claims)
    throw error
  } finally {
    if (isSettled) for (const settled of waiting) settled?.(isCommitted)
  }
}

/**
 * The comparisons that let a commit succeed only while all these claims are held. Throws `invalid` if a value is not a
 * claim of this store.
 */
export function comparisonsOf(
  holding: Claim | readonly Claim[] | undefined,
  store: KeyValueStore,
  argument = 'holding',
): readonly Comparison[] {
  return claimsOf(holding).flatMap((claim) => {
    const found = stateOf(claim)
    if (found?.store === store) return found.rows
    const what = found === undefined ? described(claim) : 'a claim of another store'
    throw new DureError(
      'invalid',
      `${argument} is ${what}: pass the lock, leadership, job or event that your callback received`,
    )
  })
}

/**
 * The signal of a handler, and whom to tell when the handler reads it. A handler that has done so, and returns after the
 * claim is lost, may have stopped early, so its work does not count as finished.
 */
export interface WatchedSignal extends SignalSource {
  signalRead(): void
}

/** Reads the signal of a claim for Dure itself, without calling `signalRead`. */
export const unwatchedSignal = (claim: Pick<Claim, 'signal'>): AbortSignal =>
  stateOf(claim)?.signal ?? ((claim as Partial<Watched>)[WATCHED]?.source ?? claim).signal

const WATCHED = Symbol('watched signal')
type SignalSource = Pick<Claim, 'signal'>
type Watched = { readonly [WATCHED]: { source: SignalSource; readonly watched: WatchedSignal } }

/** All claims share these accessors. V8 would keep a closure, and all that it refers to, until a major collection. */
const WATCHED_SIGNAL: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: Watched): AbortSignal {
    this[WATCHED].watched.signalRead()
    return this[WATCHED].source.signal
  },
  set(this: Watched, replacement: AbortSignal): void {
    this[WATCHED].source = { signal: replacement }
  },
}
