import type { ChildOptions } from '../../../src/blocks/saga/steps.ts'

export const SECOND_MS = 1_000
export const MINUTE_MS = 60 * SECOND_MS

export type Block = readonly Statement[]

/** A step. A `flaky` one fails its first attempt, and a `declined` one throws the business error. */
export interface Work {
  readonly kind: 'step' | 'flaky' | 'declined'
  readonly durationMs: number
  /** A step without a compensation is not recorded before it ends. */
  readonly hasUndo: boolean
}

/** A statement of a generated saga function. `interpreter.ts` has the code that each kind stands for. */
export type Statement = { readonly id: string; readonly blocks: readonly Block[] } & (
  | Work
  | { readonly kind: 'jobs' | 'sleep'; readonly durationMs: number }
  | { readonly kind: 'receive'; readonly name: string; readonly waitMs?: number }
  | { readonly kind: 'listen'; readonly name: string }
  | { readonly kind: 'deadline'; readonly name: string; readonly durationMs: number }
  | {
      readonly kind: 'messages'
      readonly names: readonly string[]
      /** The loop is left after this many messages. */
      readonly count: number
      readonly waitMs?: number
    }
  | ({ readonly kind: 'child' } & ChildOptions)
  | { readonly kind: 'pool'; readonly staggerMs: number }
  | { readonly kind: 'all' | 'race' | 'try' | 'if' | 'loop' | 'report' }
)

export interface Message {
  readonly name: string
  /** Unique in its program. */
  readonly value: string
  readonly atMs: number
  /** Whether it is sent with `run.ask`. */
  readonly isQuestion: boolean
}

export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

/** A saga function, and what happens around it. Times count from the start of the run. */
export interface Program {
  readonly body: Block
  readonly messages: readonly Message[]
  /** Where `retryForMs` is set, if it is. */
  readonly retriesByTime: 'saga' | 'step' | undefined
  /** When the worker is replaced, in the modes that deploy or kill. */
  readonly restartsMs: readonly number[]
  /** When the worker is down or full, or the service is unavailable, in those modes. */
  readonly trouble: Period
}

export const statementsOf = (block: Block): Statement[] =>
  block.flatMap((statement) => [statement, ...statement.blocks.flatMap(statementsOf)])

export function showProgram({ body, messages, retriesByTime, restartsMs, trouble }: Program): string {
  const sent = messages.map(({ value, atMs, isQuestion }) => `${value}${isQuestion ? '?' : ''} at ${atMs}`)
  return [
    ...showBlock(body),
    `messages (? asks): ${sent.join(', ') || 'none'}`,
    `retryForMs: ${retriesByTime ?? 'not set'}; restarts at ${restartsMs.join(', ')}; trouble from ${trouble.fromMs} to ${trouble.toMs}`,
  ].join('\n')
}

function showBlock(block: Block): string[] {
  return block.flatMap(({ id, kind: _, blocks, ...options }) => {
    const given = Object.entries(options).filter(([, value]) => value !== undefined)
    const head = [id, ...given.map(([name, value]) => `${name}=${value}`)].join(' ')
    if (blocks.length === 0) return [head]
    const inner = blocks.flatMap((each, at) => [
      ...(at > 0 ? ['} {'] : []),
      ...showBlock(each).map((line) => `  ${line}`),
    ])
    return [`${head} {`, ...inner, '}']
  })
}
