import type { PerKey } from '../../../src/blocks/queue/keys/key-limits.ts'
import type { Attempt, Work } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { Add, Setup } from './generator.ts'

/** On real time, a handler may start this long after its claim. */
const REAL_CLAIM_MS_MAX = 2_000
/** How long a run waits for each message. */
export const DEADLINE_MS = 4_000

/** A job, or one step of a run. */
export interface Task extends Work {
  readonly item: Item
  /** The line of the trace before which it cannot have been claimed. */
  readonly added: number
  /** Infinite if the time is not known. */
  dueMs: number
}

/** A job or a run. */
export interface Item {
  readonly name: string
  readonly add: Add
  /** The version of its saga. */
  readonly version: number
  readonly tasks: Task[]
  /** When each of its messages was sent. */
  readonly sentMs: number[]
  /** What each receive returned: the number of a message, or nothing after its deadline. */
  readonly received: (number | undefined)[]
  isDone: boolean
}

export interface Control {
  readonly limits: PerKey
  readonly isPaused: boolean
}

/** One call that changed a key, or without a `key` the pause of all. It took effect between its two lines. */
export interface ControlCall extends Control {
  readonly key: string | undefined
  readonly called: number
  readonly calledMs: number
  readonly resolved: number
  readonly resolvedMs: number
}

export interface History {
  readonly world: World
  readonly setup: Setup
  readonly items: Item[]
  readonly calls: ControlCall[]
  /** The period in which each worker is known to have been up. */
  readonly uptimes: Map<Process, { readonly fromMs: number; toMs: number }>
}

export const NO_CONTROL: Control = { limits: {}, isPaused: false }

export const controlOf = ({ calls }: History, key: string | undefined): Control =>
  calls.findLast((call) => call.key === key) ?? NO_CONTROL

/** A period whose ends are given as times, as lines of the trace, or as both. */
export interface Period {
  readonly from?: number
  readonly fromMs?: number
  readonly to?: number
  readonly toMs?: number
}

/** The controls that may have been in force at some moment of a period. */
export function controlsIn({ calls }: History, key: string | undefined, period: Period): Control[] {
  const { from = 0, fromMs = 0, to = Infinity, toMs = Infinity } = period
  const own = calls.filter((call) => call.key === key)
  const first = own.findLastIndex(({ resolved, resolvedMs }) => resolved <= from || resolvedMs < fromMs)
  const later = own.slice(first + 1).filter(({ called, calledMs }) => called <= to && calledMs <= toMs)
  return [own[first] ?? NO_CONTROL, ...later]
}

/** The values that a limit of a key may have had in a period. */
export const limitsIn = (history: History, key: string, name: keyof PerKey, period: Period): number[] =>
  controlsIn(history, key, period).map(
    ({ limits }) => (Object.keys(limits).length > 0 ? limits : history.setup.perKey)[name] ?? Infinity,
  )

/** An attempt that needed a claim, or that ended a wait of its run. */
export interface Start {
  readonly task: Task
  readonly attempt: Attempt
  /** When its worker decided to start it. */
  readonly decided: Period
  /** When it was claimed. That is earlier if it has waited for a quota. */
  readonly claimed: Period
}

export const attemptsOf = ({ tasks }: Item): Attempt[] =>
  tasks.flatMap(({ attempts }) => attempts).sort((left, right) => left.start - right.start)

/** Leaves out the steps that a run began without having waited, because it may continue until it waits. */
export function startsOf({ world, setup, items }: History): Start[] {
  const claimMsMax = world.environment.isVirtual ? 0 : REAL_CLAIM_MS_MAX
  const starts: Start[] = []
  for (const item of items) {
    const attempts = attemptsOf(item)
    for (const [at, attempt] of attempts.entries()) {
      const before = attempts[at - 1]
      if (setup.subject === 'saga' && before && attempt.startMs - before.endMs <= claimMsMax) continue
      const task = item.tasks.find((each) => each.attempts.includes(attempt))!
      const claimed = { from: Math.max(task.added, before?.start ?? 0), to: attempt.start }
      const decided = { ...claimed, fromMs: attempt.startMs - (setup.batch?.waitMs ?? 0) - claimMsMax }
      starts.push({ task, attempt, decided, claimed: setup.quota ? claimed : decided })
    }
  }
  return starts.sort((left, right) => left.attempt.start - right.attempt.start)
}

/** The items that share the limits of an item's key. Each version of a saga counts its own runs. */
export const peersOf = ({ items }: History, { add, version }: Item): Item[] =>
  items.filter((other) => other.add.key === add.key && other.version === version)

/** The liveness timeout, and the time that the other workers need to notice it. */
const RECOVERY_MS = 16_000

/** Whether a crash or an outage may have left work claimed in this period. */
export const isDisturbed = ({ world, setup }: History, fromMs: number, toMs: number): boolean =>
  world.outages.some((outage) => outage.fromMs <= toMs && outage.toMs >= fromMs) ||
  world.crashes.some(({ atMs }) => atMs <= toMs && atMs + (setup.quota ? 4 : 1) * RECOVERY_MS > fromMs)
