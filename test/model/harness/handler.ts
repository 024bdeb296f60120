import type { Dure } from '../../../src/app/dure.ts'
import type { Tx } from '../../../src/blocks/transaction/tx.ts'
import { wrappedCall } from './around.ts'
import type { Choices } from './draw.ts'
import type { Call, Process, Told, World } from './world.ts'

export const DEFAULT_GRACE_MS = 30_000

/** What a handler does with one job, event or step. Failures are finite, so that every scenario can end. */
export interface Behaviour {
  readonly durationMs?: number
  /** By default the handler is in a call that cannot be interrupted. */
  readonly obeysSignal?: boolean
  /** This many attempts throw. */
  readonly failures?: number
}

export const behaviours: Choices<Behaviour> = {
  durationMs: [300, 2_700],
  obeysSignal: [true],
  failures: [1, 2, 6],
}

/** A call with the details that guarantees need. What has not happened is at infinity. */
export interface Attempt extends Call {
  /** The line of the trace at which it ended. */
  end: number
  /** The line at which it called `tx.confirm`. */
  confirmed?: number
  /** The line at which it was aborted while its process was closing. */
  shutDown?: number
  /** The line at which it was aborted while its process could not reach the store. Another worker may then take its work. */
  lost?: number
  /** Whether it called `job.snooze`. */
  isSnoozed?: boolean
}

/** A job, an event or a step. */
export interface Work {
  readonly name: string
  readonly behaviour: Behaviour
  readonly attempts: Attempt[]
}

/** Runs and records an attempt: it takes its time, and then fails or has its effect. */
export async function handle<Result>(
  world: World,
  process: Process,
  { name, behaviour, attempts }: Work,
  {
    signal,
    id,
    key,
    name: toldName,
    attempt: ordinal,
    isLastAttempt,
  }: Told & { readonly signal: AbortSignal },
  effect: (attempt: Attempt) => Result | Promise<Result>,
): Promise<Result> {
  if (process.state === 'gone') return never()
  if (world.around && wrappedCall.getStore() === undefined) world.unwrapped.push(name)
  const attempt: Attempt = {
    name,
    process,
    told: { id, key, name: toldName, attempt: ordinal, isLastAttempt },
    start: world.log(
      `${name} starts${isLastAttempt ? ' its last attempt' : ''} on ${process.name}${key ? ` with the key ${key}` : ''}`,
    ),
    startMs: Date.now(),
    end: Infinity,
    endMs: Infinity,
    abortMs: signal.aborted ? Date.now() : Infinity,
  }
  const number = attempts.push(attempt)
  world.calls.push(attempt)
  const aborted = (): void => {
    const line = world.log(`${name} is aborted`)
    if (process.state === 'closing') attempt.shutDown = line
    if (process.isCutOff) attempt.lost = line
    attempt.abortMs = Date.now()
    attempt.abortCode = signal.reason?.code
  }
  const end = (outcome: Attempt['outcome']): void => {
    if (attempt.outcome !== undefined) return
    signal.removeEventListener('abort', aborted)
    Object.assign(attempt, { outcome, end: world.log(`${name} ${outcome}`), endMs: Date.now() })
  }
  signal.addEventListener('abort', aborted)
  process.onExit.add(() => {
    // The signal of a lost attempt has aborted already, so it does not show the shutdown.
    if (process.hasClosed && attempt.lost && !attempt.outcome) attempt.shutDown ??= world.trace.length
    end('is killed')
  })
  try {
    const { durationMs = 0, obeysSignal, failures = 0 } = behaviour
    // Later attempts are quick, so that a timeout cannot repeat forever.
    if (durationMs > 0 && number <= 3) {
      await new Promise<void>((resolve) => {
        process.connection.runtime.timer(world.shortened(durationMs), resolve)
        if (obeysSignal) signal.addEventListener('abort', () => resolve())
      })
    }
    if (attempt.outcome === 'is killed') return never()
    if (obeysSignal) signal.throwIfAborted()
    if (number <= failures) throw new Error(`${name} fails as planned`)
    world.callService()
    const result = await effect(attempt)
    end('returns')
    return result
  } catch (error) {
    end('throws')
    throw error
  }
}

export const never = (): Promise<never> => new Promise(() => {})

export const hasSucceeded = ({ outcome, abortMs }: Attempt): boolean =>
  outcome === 'returns' && abortMs === Infinity

/** The attempts that occupy a slot when one starts, itself included. An aborted one does until its grace period ends. */
export function runningAt(
  { start, startMs }: Attempt,
  attempts: readonly Attempt[],
  graceMs = DEFAULT_GRACE_MS,
): Attempt[] {
  // The grace period counts from the cancellation, which a worker may notice 100 ms later.
  return attempts.filter(
    (other) => other.start <= start && start < other.end && startMs < other.abortMs + graceMs - 120,
  )
}

/** A job that is confirmed is done, and one that is lost belongs to no key, so the rest of its handler occupies only its worker. */
export const untilConfirmed = (attempt: Attempt): Attempt => ({
  ...attempt,
  end: attempt.confirmed ?? attempt.lost ?? attempt.end,
})

/** For a subscription or a schedule in code, the timeout of `close` is the grace period. */
export const untilShutdown = (attempt: Attempt): Attempt => ({
  ...attempt,
  end: attempt.shutDown ?? attempt.end,
})

/** An effect in the store that is not idempotent, so that a repetition shows. Reversing no effect does nothing. */
export async function addEffect(dure: Dure, tx: Tx, name: string, change: 1 | -1 = 1): Promise<void> {
  const effects = dure.keyspace<number>('effects')
  tx.put(effects, name, Math.max(0, ((await tx.get(effects, name)).value ?? 0) + change))
}

export async function readEffects(dure: Dure): Promise<Map<string, number>> {
  const effects = new Map<string, number>()
  for await (const { key, value } of dure.keyspace<number>('effects').list()) effects.set(key, value)
  return effects
}

/** How a call of `result()` has settled. It has neither field while the call is pending. */
export interface Reply {
  value?: unknown
  code?: string
}

export function follow(world: World, name: string, result: Promise<unknown>): Reply {
  const reply: Reply = {}
  world.replies.push({ name, reply })
  result.then(
    (value) => {
      reply.value = value
      world.log(`result() of ${name} returns ${JSON.stringify(value)}`)
    },
    (error) => {
      reply.code = String(error.code)
      world.log(`result() of ${name} rejects with ${error.code}: ${error.message}`)
    },
  )
  return reply
}

export const isPending = (reply: Reply): boolean => !('value' in reply || 'code' in reply)
