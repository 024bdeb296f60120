import type { SagaState } from '../../../../src/blocks/saga/inspect.ts'
import type { Answer, Deployment } from '../deployment.ts'
import type { Name, Program, Release, Send } from './generator.ts'

export interface Payload {
  readonly id: number
  readonly isLarge: boolean
}

export interface Reply {
  readonly id: number
  /** The key of the step that has handled the message, or `SKIPPED`. */
  readonly receipt: string
}

export const SKIPPED = 'skipped'

/** What a step has done at a service that deduplicates by key, or what an operator has done in its place. */
export interface Effect {
  readonly receipt: string
  readonly atMs: number
  readonly generation: number
  isUndone?: boolean
  /** Whether an operator has asked to retry from its step, or from an earlier one. */
  isRewound?: boolean
}

/** An accepted message. A question that is repeated with its key is the same message, until the run is restarted. */
export interface Message extends Payload {
  readonly name: Name
  readonly via: Send['via'] | 'skip'
  readonly key: string | undefined
  readonly life: Life
  readonly sentAtMs: number
  readonly effects: Effect[]
  readonly answers: Answer<Reply>[]
  fails: boolean
  /** When `retry({ from })` without `keepMessages` has deleted its turn. */
  droppedAtMs?: number
  /** When a retry with `keepMessages` has put it back. */
  keptAtMs?: number
  /** Whether an operator has accepted changes while the journal had it, and the narrow release could not replay it. */
  isWaived?: boolean
}

/** A run from its start or restart to its end. */
export interface Life {
  isCancelled?: boolean
  isShipped?: boolean
  hasAcceptedChanges?: boolean
  final?: SagaState
}

export interface History {
  readonly deployment: Deployment
  readonly program: Program
  readonly lives: Life[]
  /** A message's id is its index. */
  readonly messages: Message[]
  /** The names of the sent messages that the loop of each release has yielded, also in replays. */
  readonly yielded: Record<Release, Set<Name>>
}

/** A turn of the loop that has taken a message. */
export interface Turn {
  readonly number: number
  readonly message: Message
}

export function turnsOf({ messages }: History, { steps }: SagaState): Turn[] {
  return steps.flatMap(({ name, result }) => {
    const number = /^changes (\d+)$/.exec(name)?.[1]
    if (number === undefined || result === undefined) return []
    return { number: Number(number), message: messages[(result as { value: Payload }).value.id]! }
  })
}

export const standingEffects = ({ effects }: Message): Effect[] =>
  effects.filter(({ isRewound }) => !isRewound)

/** When a caller was first told that the run, which was still alive, would not reply. */
export const rejectedAtMs = ({ answers, life }: Message): number | undefined =>
  answers.find(
    ({ code, atMs }) => code === 'invalid' && atMs! < Math.floor(life.final?.endedAtMs ?? Infinity),
  )?.atMs
