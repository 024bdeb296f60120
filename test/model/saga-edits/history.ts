import type { SagaRun } from '../../../src/blocks/saga/saga-run.ts'
import type { Reply } from '../harness/handler.ts'
import type { World } from '../harness/world.ts'
import type { Setup, Statement } from './generator.ts'

/** The names of a run's recorded steps, in the order in which they began. */
export type Journal = readonly string[]

/** A name begins with the index of its statement. What an edit inserts before statement 2 is at 1.5. */
export const positionOf = (name: string): number => Number.parseFloat(name)

export const nameOf = (at: number, { kind }: Statement): string => `${at} ${kind}`
export const branchOf = (name: string, at: number, { kind }: Statement): string => `${name} ${at} ${kind}`

/** The name of a step before an edit renamed it, or its statement. */
export const originalOf = (name: string): string => name.replace(' renamed', '')

/** A step of a later statement that had begun before this name did. */
export function overtaking(name: string, journal: Journal): string | undefined {
  const before = journal.includes(name) ? journal.slice(0, journal.indexOf(name)) : journal
  return before.find((each) => positionOf(each) > positionOf(name))
}

/** Whether the original program could have written this journal by itself. */
export function fitsOriginal({ program }: Setup, journal: Journal): boolean {
  const last = Math.max(...journal.map(positionOf))
  const known = new Set<string>()
  for (const [at, statement] of program.entries()) {
    const name = nameOf(at, statement)
    const branches =
      'branches' in statement ? statement.branches.map((each, to) => branchOf(name, to, each)) : []
    const required = statement.kind === 'parallel' ? branches : [name]
    if (at < last && !required.every((each) => journal.includes(each))) return false
    for (const each of [name, `${name} refund`, ...branches]) known.add(each)
  }
  return journal.every((name) => known.has(name) && overtaking(name, journal) === undefined)
}

/** What `checkReplay` said about a run, just before all workers got the code that they run now. */
export interface Prediction {
  readonly problem: string | undefined
  readonly journal: Journal
  /** Whether the code is the original or a patched edit, and the journal fits the original. */
  readonly isCompatible: boolean
}

/** The function failed, returned or continued as new at a position. */
export interface Ending {
  readonly name: string
  readonly journal: Journal
}

/** An effect at a service that remembers its idempotency keys. */
export interface Charge {
  readonly step: string
  readonly key: string
  /** 1 after `continueAsNew`. */
  readonly cycle: number
  readonly hasUndo: boolean
  isReversed: boolean
}

export interface Run {
  readonly id: string
  readonly handle: SagaRun<string[]>
  reply: Reply
  /** The position at which a step throws a business error, until the run is restarted. */
  declinesAt: number | undefined
  /** As last observed. */
  journal: Journal
  cycle: number
  /** The latest call of `continueAsNew`, which may have been refused. */
  continuation?: Ending
  /** Undefined during a rolling deploy. */
  prediction: Prediction | undefined
  /** From this position on, an operator has allowed new code to end the run in its past. */
  acceptedFrom: number
  /** Only that lets a new step run in the run's past. */
  hasAcceptedChanges?: boolean
  isRewound?: boolean
  isCancelled?: boolean
  stoppedAtMs?: number
  readonly charges: Charge[]
  readonly undoneAtMs: number[]
}

export interface History {
  readonly world: World
  readonly setup: Setup
  readonly runs: Run[]
  outage: { readonly untilMs: number; readonly hasEffects: boolean }
  /** The events below keep what was known about their run at the time. */
  readonly holds: { readonly run: Run; readonly reason: string }[]
  readonly predictions: Run[]
  readonly attempts: { readonly run: Run; readonly step: string }[]
  readonly endings: (Ending & { readonly run: Run })[]
  readonly compensations: { readonly run: Run; readonly error: string }[]
  /** A step called the service again. With a new key, it had a second effect while its first had not been reversed. */
  readonly repetitions: { readonly run: Run; readonly charge: Charge; readonly hasNewKey: boolean }[]
}
