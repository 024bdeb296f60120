import { AsyncLocalStorage } from 'node:async_hooks'
import type { ChildOptions } from '../../../src/blocks/saga/steps.ts'
import { type Calls, Declined, Execution, FLAKY_BACKOFF_MS, type Input } from './interpreter.ts'
import { describeOutcome } from './outcome.ts'
import type { Message, Program, Work } from './program.ts'
import { EXACT_TIMING, ReferenceClock, type Timing } from './reference-clock.ts'

/** A run, or a branch of a race. It is over once the run has ended or the branch has lost. */
interface Scope {
  readonly outer?: Scope
  readonly isInChild: boolean
  isOver: boolean
}

interface Child extends ChildOptions {
  readonly scope: Scope
  readonly caller: Scope
  state: string
  isAwaited: boolean
}

const NEVER = Number.POSITIVE_INFINITY

const isOver = (scope: Scope | undefined): boolean =>
  scope !== undefined && (scope.isOver || isOver(scope.outer))

/** Runs a program as a plain async function, with no journal and no replay, and returns its outcome. */
export function referenceOutcome(program: Program, timing: Timing = EXACT_TIMING): Promise<string> {
  return new Reference(program.messages, timing).run(program)
}

/** The documented meaning of each call, in terms of promises. */
class Reference {
  readonly #messages: readonly Message[]
  readonly #timing: Timing
  readonly #clock: ReferenceClock
  readonly #scopes = new AsyncLocalStorage<Scope>()
  /** Who has taken each message. It is given back if that is a branch, and the branch loses. */
  readonly #takers = new Map<Message, Scope | undefined>()
  readonly #children = new Map<string, Child>()
  readonly #sleepEndsMs = new WeakMap<object, number>()

  constructor(messages: readonly Message[], timing: Timing) {
    this.#messages = messages
    this.#timing = timing
    this.#clock = new ReferenceClock(timing)
  }

  async run({ body }: Program): Promise<string> {
    const parent = new Execution(this.#calls, { body, path: '' })
    let state = 'waiting'
    void this.#runIn({ isInChild: false, isOver: false }, parent).then(
      () => (state = 'done'),
      () => (state = 'undone'),
    )
    await this.#clock.runUntilIdle()
    this.#scopes.disable()
    return describeOutcome(
      state,
      parent,
      new Map([...this.#children].map(([path, { state }]) => [path, state])),
    )
  }

  readonly #calls = {
    step: (_, work) => this.#step(work),
    job: (_, durationMs) => this.#after(durationMs),
    sleep: (_, durationMs) => {
      const endMs = this.#endMs(durationMs)
      const sleep = this.#at(() => endMs)
      this.#sleepEndsMs.set(sleep, endMs)
      return sleep
    },
    receive: async (_, { sentAs, waitMs } = {}) => {
      const message = await this.#take([sentAs!], waitMs, this.#scope)
      if (message === undefined) throw Object.assign(new Error('late'), { code: 'not-acquired' })
      return message.value
    },
    messages: (_, names, { waitMs } = {}) => this.#loop(names, waitMs),
    race: (_, branches) => this.#race(branches),
    child: (_, input, options) => this.#child(input, options),
    report: async () => {},
  } as Calls

  get #scope(): Scope {
    return this.#scopes.getStore()!
  }

  #runIn(scope: Scope, execution: Execution): Promise<string> {
    return this.#scopes.run(scope, () => execution.run()).finally(() => this.#end([scope]))
  }

  /** Resolves at an event of this scope, unless the scope is over by then. */
  #at(atMs: () => number, scope = this.#scope): Promise<void> {
    return new Promise((deliver) =>
      this.#clock.add({ isInChild: scope.isInChild, atMs: () => (isOver(scope) ? NEVER : atMs()), deliver }),
    )
  }

  /** Resolves once the function has run as far as it can, before any other event. */
  #next(): Promise<void> {
    return this.#at(() => 0)
  }

  #endMs(durationMs: number): number {
    return this.#clock.nowMs + durationMs + this.#timing.jitterMs()
  }

  #after(durationMs: number, scope = this.#scope): Promise<void> {
    const endMs = this.#endMs(durationMs)
    return this.#at(() => endMs, scope)
  }

  async #step({ kind, durationMs, hasUndo }: Work): Promise<void> {
    const scope = this.#scope
    // If another branch wins without waiting, a step that is recorded first does not begin. Any other step may.
    if (hasUndo || this.#timing.jitterMs() > 0) await this.#next()
    if (kind === 'flaky') await this.#after(durationMs + FLAKY_BACKOFF_MS)
    for (;;) {
      const fromMs = this.#clock.nowMs
      const repeatAtMs = this.#timing.repeatAtMs({ fromMs, toMs: fromMs + durationMs })
      if (repeatAtMs === undefined) break
      await this.#at(() => repeatAtMs)
    }
    // An attempt that has started returns, even if its branch has lost since.
    let run = scope
    while (run.outer !== undefined) run = run.outer
    await this.#after(durationMs, run)
    if (kind === 'declined') throw new Declined()
  }

  async #take(names: readonly string[], waitMs = NEVER, taker?: Scope): Promise<Message | undefined> {
    const deadlineMs = this.#endMs(waitMs)
    const isAvailable = (message: Message) => !this.#takers.has(message) || isOver(this.#takers.get(message))
    const oldest = () =>
      this.#messages.find((each) => names.includes(each.name) && each.atMs <= deadlineMs && isAvailable(each))
    await this.#at(() => oldest()?.atMs ?? deadlineMs)
    const message = oldest()
    if (message !== undefined) this.#takers.set(message, taker)
    return message
  }

  async *#loop(names: readonly string[], waitMs: number | undefined) {
    for (let number = 1; ; number++) {
      const message = await this.#take(names, waitMs)
      if (message === undefined) return
      const reply = async () => (message.isQuestion ? this.#next() : undefined)
      yield { name: message.name, value: message.value, number, reply }
    }
  }

  async #race(functions: Readonly<Record<string, () => unknown>>): Promise<unknown> {
    const outer = this.#scope
    const branches = Object.entries(functions).map(([name, run]) => {
      const scope = { outer, isInChild: outer.isInChild, isOver: false }
      return { name, scope, value: this.#scopes.run(scope, () => this.#branch(run)) }
    })
    const winner = await Promise.race(
      branches.map((each) => Promise.allSettled([each.value]).then(() => each)),
    )
    this.#end(branches.filter((each) => each !== winner).map(({ scope }) => scope))
    await this.#next()
    return { name: winner.name, value: await winner.value }
  }

  /** A branch that returns a sleep from outside its race ends at the time of that sleep, after earlier messages. */
  async #branch(run: () => unknown): Promise<unknown> {
    const returned = run() as Promise<unknown>
    const endMs = this.#sleepEndsMs.get(returned)
    return endMs === undefined ? returned : returned.then(() => this.#at(() => endMs))
  }

  async #child(input: Input, { ifAbandoned = 'cancel' }: ChildOptions): Promise<string> {
    const caller = this.#scope
    await this.#after(0)
    const scope = { isInChild: true, isOver: false }
    const child: Child = { scope, caller, ifAbandoned, state: 'waiting', isAwaited: true }
    this.#children.set(input.path, child)
    const result = this.#runIn(scope, new Execution(this.#calls, input))
    const [{ status }] = await Promise.allSettled([result])
    if (child.state === 'waiting') child.state = status === 'fulfilled' ? 'done' : 'undone'
    await this.#after(0)
    child.isAwaited = false
    return result
  }

  /** Ends these scopes, and applies `ifAbandoned` to the children that they were waiting for. */
  #end(scopes: readonly Scope[]): void {
    for (const scope of scopes) scope.isOver = true
    for (const child of this.#children.values()) {
      if (!child.isAwaited || !isOver(child.caller)) continue
      if (child.ifAbandoned === 'cancel') child.state = 'undone'
      else if (child.ifAbandoned === 'stop' && child.state === 'waiting') child.state = 'stopped'
      child.scope.isOver ||= child.state !== 'waiting'
    }
  }
}
