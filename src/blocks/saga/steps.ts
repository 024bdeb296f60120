import type { Claim } from '../core/claim/claim.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'

/**
 * What the function of a step is given. `signal` fires when it should stop: its time is over, the saga was cancelled, or another process has it. A transaction with
 * `{ holding: step }` is refused once another process has the saga.
 */
export interface Step extends Claim {
  /** The same on every try, and when the step is undone: give it to the service that is called, so that it does nothing twice. */
  readonly key: string
  /** From 1. */
  readonly attempt: number
}

export interface StepOptions<Result = unknown> {
  /**
   * Takes back what the step did, when the saga fails or is cancelled. It also runs when nobody knows whether the step had an effect, so it has to accept that there is
   * nothing to take back. It is retried until it succeeds.
   */
  readonly undo?: (step: Step) => unknown
  /** Tries before the step has failed; 5 by default, with pauses of 1 to 60 seconds between them. */
  readonly attempts?: number
  /** Timeout of one attempt of the step, and of one attempt of its `undo` (default 30,000). */
  readonly timeoutMs?: number
  /** Called after each failed attempt. Return `fail` to skip the remaining attempts; by default the step is retried. */
  readonly onError?:
    | ((error: unknown, step: Step) => 'fail' | 'retry' | undefined | Promise<'fail' | 'retry' | undefined>)
    | ((error: unknown, step: Step) => void)
  /** Decodes the stored result, on the first run and on every replay, so that a `Date` comes back as a `Date`. A result that it refuses fails the step. */
  readonly schema?: StandardSchema<Result>
}

export interface ReceiveOptions<Message> {
  /** Of the message. One that it refuses is put aside, and the saga goes on waiting. */
  readonly schema?: StandardSchema<Message>
  /** The deadline, counted from the first call; none by default. A message that is sent later is left for another `receive`. */
  readonly waitMs?: number
  /** What senders call it, where that is not the name of this step: for several messages of one kind. */
  readonly sentAs?: string
}

/** Which branch of a race was the first to end, and what it returned. */
export type Winner<Branches extends Readonly<Record<string, () => unknown>>> = {
  readonly [Name in keyof Branches]: {
    readonly name: Name
    readonly value: Awaited<ReturnType<Branches[Name]>>
  }
}[keyof Branches]

// `call` is declared beside the `Saga` class, which it refers to.
/**
 * What the function of a saga is given. Everything that takes time, has an effect or may come out differently next time belongs in one of these: the rest of the function
 * runs again each time when the saga goes on. Names are unique in a saga; in a loop, put the item into the name.
 */
export interface Steps {
  /** Under which the saga was started. */
  readonly id: string
  /**
   * Runs a function and keeps its result under this name, as JSON. When the saga goes on after a pause, or in another process, the function is not called again.
   *
   * Guarantee: it runs at least once, and no more once its result is kept.
   *
   * Errors: `step-failed` when it has failed for good, with the last error as its cause.
   */
  step<Result>(
    name: string,
    run: (step: Step) => Result | Promise<Result>,
    options?: StepOptions<Result>,
  ): Promise<Result>
  /** Goes on after this time, in whatever process there is then. Meanwhile it costs nothing but its rows in the store. */
  sleep(name: string, delayMs: number): Promise<void>
  /** Like `sleep`, until a `Date` or a time in milliseconds since 1970. A time in the past continues at once. */
  sleepUntil(name: string, time: Date | number): Promise<void>
  /**
   * Waits for a message that `run.send(name, message)` has sent, also before this was called. Each message is received once.
   *
   * Errors: `not-acquired` when none has come for `waitMs`.
   */
  receive<Message>(name: string, options?: ReceiveOptions<Message>): Promise<Message>
  /**
   * Runs several branches at once, and returns the one that ended first. The order is that in which messages were sent, deadlines passed and steps
   * ended, even if no worker was running then. The winner is stored. Losing branches begin no further step, and consume no message.
   *
   * ```ts
   * const { name } = await steps.race('answer', {
   *   paid: () => steps.receive('payment'),
   *   late: () => steps.sleep('a week', 7 * 24 * 3_600_000),
   * })
   * ```
   */
  race<const Branches extends Readonly<Record<string, () => unknown>>>(
    name: string,
    branches: Branches,
  ): Promise<Winner<Branches>>
}
