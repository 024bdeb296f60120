import { AsyncLocalStorage } from 'node:async_hooks'
import type { ChildOptions } from '../steps.ts'
import type { ClaimedSaga } from '../storage/claimed-saga.ts'
import type { Position } from './stop-point.ts'

export interface Race {
  readonly name: string
  /** The key of the branch that won this `steps.race`, once it is decided. */
  winner: string | undefined
  /** The time at which an earlier run of the saga decided this race, if one did. */
  readonly decidedAtMs: number | undefined
  /** The lowest `order` of the steps that its branches have called. */
  firstOrder?: number
}

export interface Branch {
  readonly outer: Branch | undefined
  readonly race: Race
  readonly key: string
  /** The steps that the branch has called, including those of the races inside it. */
  readonly steps: string[]
  /** The turns of `steps.messages` whose messages it is handling. */
  readonly openMessages: Set<string>
  /** Whether it has lost a race that will not be reopened, so that `ifAbandoned` applies to its calls. */
  isAbandoned?: boolean
}

/** A call of `dure.lock` by the saga function itself, outside any step. */
export interface BodyLock {
  /** The name of the lock, or the first name if the call takes several. */
  readonly name: string
  readonly outer: BodyLock | undefined
  readonly branch: Branch | undefined
  /** Releases the lock although its function has not returned. */
  readonly abandon: () => void
  /** Set once the lock is acquired. */
  claim?: { readonly signal: AbortSignal }
}

/** One call of a step's handler or of its compensation. */
export interface HandlerCall {
  readonly step: string
  readonly isCompensation: boolean
  readonly signal: AbortSignal
  readonly claimed: Pick<ClaimedSaga, 'lendSlot' | 'saga' | 'session'>
  isOver: boolean
}

/**
 * Where in a saga function the current code is running, such as inside which race branch, lock or step handler. It is
 * preserved across awaits.
 */
export interface CallFrame {
  /** The run of the saga function that this code belongs to. */
  readonly owner: object
  readonly branch?: Branch | undefined
  readonly lock?: BodyLock | undefined
  readonly handler?: HandlerCall | undefined
}

/** A call of a `Steps` method that has neither returned nor thrown yet. */
export interface PendingCall {
  readonly name: string
  readonly frame: CallFrame
  readonly reject: (error: unknown) => void
  /** Whether the step's handler is running. */
  isRunning: boolean
  /** Whether the step has ended, and its result is being decoded. */
  isDecoding?: boolean
  /** Whether its outcome is decoded, and only waits to be the next event. */
  isReady?: boolean
  /** Whether a race that began later has this call as a branch. */
  isShared?: boolean
  /** Whether its promise is all that its branch returns, so that no code of the branch waits for it. */
  isBranch?: boolean
  /** Whether it is a `steps.race`, which has no record until it is decided. */
  isRace?: boolean
  /** How far the replay had got when the function made the call. */
  position?: Position
  /** Whether it is a turn of a `steps.messages` loop. */
  isTurn?: boolean
  /** For `steps.call` and `steps.jobs`: the option, and the latest write of the step. */
  ifAbandoned?: ChildOptions['ifAbandoned']
  writing?: Promise<void>
  /** Whether the function made the call after its run had ended or was suspended. */
  readonly isLate: boolean
}

export const frames = new AsyncLocalStorage<CallFrame>()

/** Returns a branch or a lock, followed by those that enclose it. */
export function withOuter<Link extends { readonly outer: Link | undefined }>(
  inner: Link | undefined,
): Link[] {
  return inner === undefined ? [] : [inner, ...withOuter(inner.outer)]
}

/**
 * Returns the innermost `steps.race` branch that has lost, among `branch` and the branches that enclose it. Undefined
 * if none has lost.
 */
export const lostBranch = (branch: Branch | undefined): Branch | undefined =>
  withOuter(branch).find(({ race, key }) => race.winner !== undefined && race.winner !== key)

export const hasLost = (branch: Branch | undefined): boolean => lostBranch(branch) !== undefined

/**
 * Whether this branch of a `steps.race` can still win: it has not lost, and its own or an enclosing race is undecided.
 * The order in which its steps end then matters.
 */
export const isRacing = (branch: Branch | undefined): boolean =>
  withOuter(branch).some(({ race }) => race.winner === undefined) && !hasLost(branch)

/** The steps that a running handler calls must continue while the worker shuts down, because it waits for that handler. */
export const isInRunningHandler = (handler: HandlerCall | undefined): boolean =>
  handler?.isOver === false && !handler.signal.aborted
