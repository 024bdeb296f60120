import { SeededRandom } from '../../../src/runtime/seeded-random.ts'
import {
  type Block,
  type Message,
  MINUTE_MS,
  type Program,
  SECOND_MS,
  type Statement,
  statementsOf,
} from './program.ts'

type Kind = Statement['kind']

/** A kind that is listed twice is drawn twice as often. */
const SIMPLE: readonly Kind[] = ['receive', 'receive', 'flaky', 'jobs', 'report', 'report']
const COMPOUND: readonly Kind[] = [
  ...(['all', 'all', 'race', 'race', 'race', 'try', 'if', 'loop', 'pool'] as const),
  ...(['child', 'child', 'deadline', 'messages', 'messages'] as const),
]
/** Only the parent gets messages and has its reports checked. */
const PARENT_ONLY: readonly Kind[] = ['receive', 'listen', 'deadline', 'messages', 'report', 'child']
const DEPTH_MAX = 3
const STATEMENTS_MAX = 24
const MESSAGES = 12

/** Returns the program of a seed. Each uses about 70% of the kinds of statement, so that rare kinds meet each other. */
export function generateProgram(seed: number): Program {
  const random = new SeededRandom(seed)
  // Waits of seconds stay in memory, and waits of minutes suspend the run.
  const unitMs = random.pick([SECOND_MS, MINUTE_MS, MINUTE_MS])
  let body: Block
  do body = new BodyGenerator(random, unitMs).body()
  while (statementsOf(body).length > STATEMENTS_MAX)
  const fromMs = random.integer(unitMs, 60 * unitMs)
  return {
    body,
    messages: messages(random, unitMs),
    retriesByTime: random.pick(['saga', 'step', undefined, undefined, undefined, undefined] as const),
    restartsMs: times(4, () => random.integer(10, 100 * unitMs)),
    trouble: { fromMs, toMs: fromMs + random.integer(15 * unitMs, 60 * unitMs) },
  }
}

const times = (length: number, draw: () => number): number[] =>
  Array.from({ length }, draw).sort((left, right) => left - right)

function messages(random: SeededRandom, unitMs: number): Message[] {
  return times(MESSAGES, () => random.integer(unitMs, 150 * unitMs)).map((atMs, at) => {
    const name = random.pick(['a', 'b', 'c'])
    return { name, value: `${name}${at}`, atMs, isQuestion: random.chance(0.3) }
  })
}

class BodyGenerator {
  readonly #random: SeededRandom
  readonly #unitMs: number
  readonly #kinds: ReadonlySet<Kind>
  readonly #hasSlowSteps: boolean
  #count = 0

  constructor(random: SeededRandom, unitMs: number) {
    this.#random = random
    this.#unitMs = unitMs
    const kinds = new Set<Kind>([...SIMPLE, ...COMPOUND, 'declined', 'listen'])
    this.#kinds = new Set([...kinds].filter(() => random.chance(0.7)))
    this.#hasSlowSteps = random.chance(0.7)
  }

  /** The long sleep at the end suspends the run, so that every mode replays all of it. */
  body(): Block {
    const rest = { kind: 'sleep', id: 'rest', durationMs: 300 * MINUTE_MS, blocks: [] } as const
    const main = this.#random.chance(0.5) ? this.#block(0, false) : [this.#besideRace()]
    return [...main, this.#of('step'), rest]
  }

  /** Events inside and outside a race are the hardest to keep in order, so half of the programs have both. */
  #besideRace(): Statement {
    const id = `all${this.#count++}`
    const racing = [this.#of('race', 1), ...this.#block(2, false)]
    return { kind: 'all', id, blocks: [this.#block(0, false), racing] }
  }

  #block(depth: number, isInChild: boolean): Statement[] {
    const length = this.#random.integer(1, depth === 0 ? 4 : 2)
    return Array.from({ length }, () => this.#of(this.#kind(depth + 1, isInChild), depth + 1, isInChild))
  }

  #kind(depth: number, isInChild: boolean): Kind {
    const kinds = [...SIMPLE]
    if (this.#random.chance(0.4)) kinds.push('declined')
    if (depth < DEPTH_MAX) kinds.push(...COMPOUND)
    if (depth === 1) kinds.push('listen')
    const allowed = kinds.filter(
      (kind) => this.#kinds.has(kind) && !(isInChild && PARENT_ONLY.includes(kind)),
    )
    return this.#random.pick<Kind>(['step', 'step', 'sleep', 'sleep', ...allowed])
  }

  #of(kind: Kind, depth = DEPTH_MAX, isInChild = false): Statement {
    const random = this.#random
    const id = `${kind}${this.#count++}`
    const block = () => this.#block(depth, isInChild)
    const maybe = (each: Kind) => (random.chance(0.5) ? [this.#of(each)] : [])
    const timeout = (probability: number) => random.chance(probability) && { waitMs: this.#waitMs() }
    switch (kind) {
      case 'step':
      case 'flaky':
      case 'declined':
        return { kind, id, durationMs: this.#workMs(), hasUndo: random.chance(0.6), blocks: [] }
      case 'jobs':
        return { kind, id, durationMs: this.#workMs(), blocks: [] }
      case 'sleep':
        return { kind, id, durationMs: this.#waitMs(), blocks: [] }
      case 'report':
        return { kind, id, blocks: [] }
      case 'receive':
        return { kind, id, name: random.pick(['a', 'b']), ...timeout(0.6), blocks: [] }
      case 'listen':
        return { kind, id, name: 'c', blocks: [[...maybe('step'), ...maybe('report')]] }
      case 'deadline':
        return {
          kind,
          id,
          name: random.pick(['a', 'b']),
          durationMs: 2 * this.#waitMs(),
          blocks: [maybe('step')],
        }
      case 'messages': {
        const names = random.pick([['a'], ['a', 'b'], ['b', 'c'], ['a', 'b', 'c']])
        const body = [...(random.chance(0.4) ? block() : maybe('step')), ...maybe('report')]
        return { kind, id, names, count: random.integer(2, 5), ...timeout(0.7), blocks: [body] }
      }
      case 'child': {
        const ifAbandoned = random.pick(['stop', 'cancel', 'continue', undefined] as const)
        return { kind, id, ifAbandoned, blocks: [this.#block(depth, true)] }
      }
      case 'all':
      case 'race':
        return { kind, id, blocks: Array.from({ length: random.integer(2, 3) }, block) }
      case 'try': {
        const attempted = [...block(), ...(this.#kinds.has('declined') ? maybe('declined') : [])]
        return { kind, id, blocks: [attempted, block(), random.chance(0.4) ? block() : []] }
      }
      case 'if':
        return { kind, id, blocks: [block(), block()] }
      case 'loop':
        return { kind, id, blocks: [block()] }
      case 'pool':
        return { kind, id, staggerMs: 3 * this.#unitMs, blocks: [block()] }
    }
  }

  #waitMs(): number {
    return this.#random.integer(5 * this.#unitMs, 58 * this.#unitMs)
  }

  #workMs(): number {
    if (!this.#hasSlowSteps) return this.#random.integer(20, 200)
    return this.#random.integer(Math.ceil(this.#unitMs / 60), this.#unitMs / 4)
  }
}
