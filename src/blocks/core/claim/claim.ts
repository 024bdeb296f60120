import { described } from '../../../foundation/described.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import type {
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'

/**
 * Something that this process has now, and others may have after it: a lock, a leadership.
 *
 * The signal fires when it is lost or may be lost, and is for stopping work early. What protects data is the store: it refuses
 * writes that are made with `{ holding: claim }` once another has it. To guard data elsewhere, store the `token` there with
 * each change, and refuse changes with a smaller one.
 */
export interface Claim {
  readonly signal: AbortSignal
  /** Larger than that of everybody who had it before. */
  readonly token: number
}

/** What ends a claim on a job or an event for good, so that a transaction can do it together with its own writes. */
export interface Confirmation {
  readonly operations: readonly Operation[]
  /** The commit with the operations has happened. */
  readonly confirmed: () => void
  /**
   * For a claim whose rows do not always show that it has ended. It is called right before a commit compares them, and throws when the claim has ended.
   * What it returns is called when it is certain whether that commit has happened.
   */
  readonly beforeCommit?: () => () => void
}

interface Held {
  readonly store: KeyValueStore
  /** These rows are there, at these versions, for exactly as long as the claim holds. */
  readonly rows: readonly Comparison[]
  readonly confirmation: Confirmation | undefined
}

/** Undefined for a value that `claimOf` did not return. */
const heldOf = (claim: unknown): Held | undefined =>
  (claim as { readonly [internal]?: Held } | null | undefined)?.[internal]

/** A getter of a class costs a tenth of one that each claim has for itself. */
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

/**
 * `rows` were written when the claim was taken: their newest version is newer than anything that a holder before had. A `signal` that is a function is called
 * when somebody asks for it.
 */
export function claimOf(
  store: KeyValueStore,
  rows: readonly Comparison[],
  signal: AbortSignal | (() => AbortSignal),
  confirmation?: Confirmation,
): Claim {
  const token = Math.max(...rows.map(({ version }) => version))
  const claim = typeof signal === 'function' ? new LazyClaim(signal, token) : { signal, token }
  // Not enumerable: a copy of a claim is not a claim.
  return Object.defineProperty(claim, internal, { value: { store, rows, confirmation } satisfies Held })
}

/** Throws `invalid` for what is no claim of this store, and for a lock or a leadership: there is nothing to confirm. */
export function confirmationOf(
  claim: Claim,
  store: KeyValueStore,
): Confirmation & { readonly comparisons: readonly Comparison[] } {
  const comparisons = comparisonsOf(claim, store)
  const confirmation = heldOf(claim)?.confirmation
  if (confirmation !== undefined) return { ...confirmation, comparisons }
  throw new DureError(
    'invalid',
    'tx.confirm was given a lock or a leadership: confirm the event or the job that a function was called with',
  )
}

export const claimsOf = (holding: Claim | readonly Claim[] | undefined): readonly Claim[] =>
  holding === undefined ? [] : Array.isArray(holding) ? holding : [holding as Claim]

/**
 * Sends a commit that compares the rows of these claims. `isFinal`: false when a transaction around it decides later whether it happens.
 * Throws `lease-lost` for a claim that is known to have ended.
 */
export async function commitHolding(
  claims: readonly Claim[],
  commit: () => Promise<CommitResult>,
  isFinal = true,
): Promise<CommitResult> {
  const waiting = claims.map((claim) => heldOf(claim)?.confirmation?.beforeCommit?.())
  let isSettled = false
  try {
    const result = await commit()
    isSettled = isFinal || !result.committed
    return result
  } catch (error) {
    isSettled = error instanceof DureError && error.outcome === 'failed'
    throw error
  } finally {
    if (isSettled) for (const settled of waiting) settled?.()
  }
}

/** What a commit compares so that it happens only while all of these are held. Throws `invalid` for what is no claim of this store. */
export function comparisonsOf(
  holding: Claim | readonly Claim[] | undefined,
  store: KeyValueStore,
): readonly Comparison[] {
  return claimsOf(holding).flatMap((claim) => {
    const found = heldOf(claim)
    if (found?.store === store) return found.rows
    const what = found === undefined ? described(claim) : 'a claim of another store'
    throw new DureError(
      'invalid',
      `holding is ${what}: give the lock or the leadership that the function was called with`,
    )
  })
}
