import { AsyncLocalStorage } from 'node:async_hooks'

export interface Race {
  readonly name: string
  /** The key of the winning branch, once the race is decided. */
  winner: string | undefined
  /** When an earlier run decided it. */
  readonly decidedAtMs: number | undefined
}

export interface Branch {
  readonly outer: Branch | undefined
  readonly race: Race
  readonly key: string
}

/** A call of `dure.lock` by the saga function itself, outside any step. */
export interface BodyLock {
  /** The first of its names. */
  readonly name: string
  readonly outer: BodyLock | undefined
  readonly branch: Branch | undefined
  /** Releases the lock although its function has not returned. */
  readonly abandon: () => void
}

/** One call of a step's handler or of its compensation. */
export interface HandlerCall {
  readonly step: string
  readonly isCompensation: boolean
  readonly signal: AbortSignal
  isOver: boolean
}

/** The position in a saga function of the code that is running. It is preserved across awaits. */
export interface CallFrame {
  /** The run of the function. */
  readonly owner: object
  readonly branch?: Branch | undefined
  readonly lock?: BodyLock | undefined
  readonly handler?: HandlerCall | undefined
}

/** A call of a method of `Steps` that has not settled. */
export interface PendingCall {
  readonly name: string
  readonly frame: CallFrame
  readonly reject: (error: unknown) => void
  /** Whether its handler is running. */
  isRunning: boolean
  /** Whether it has ended, and its result is being decoded. */
  isDecoding?: boolean
}

export const frames = new AsyncLocalStorage<CallFrame>()

/** Returns a branch or a lock, followed by those that enclose it. */
export function withOuter<Link extends { readonly outer: Link | undefined }>(
  inner: Link | undefined,
): Link[] {
  return inner === undefined ? [] : [inner, ...withOuter(inner.outer)]
}

/** The branch that has lost its race: this one, or one around it. */
export const lostBranch = (branch: Branch | undefined): Branch | undefined =>
  withOuter(branch).find(({ race, key }) => race.winner !== undefined && race.winner !== key)

export const hasLost = (branch: Branch | undefined): boolean => lostBranch(branch) !== undefined

/** Whether the order of events matters to this branch: it has not lost, and a race around it is undecided. */
export const isRacing = (branch: Branch | undefined): boolean =>
  withOuter(branch).some(({ race }) => race.winner === undefined) && !hasLost(branch)
