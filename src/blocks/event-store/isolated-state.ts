import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { type CopyHidden, copyPlainState, copyState } from './copy-state.ts'
import { factoryOf, fingerprint } from './state-classes.ts'

/** A private copy of a stream's state. Application code has no reference to it, and so cannot mutate it. */
export interface IsolatedState<State> {
  /**
   * Returns a copy of the state for the caller. Undefined if it cannot be copied; the caller must then rebuild it from
   * the stream's events.
   */
  take(): { readonly state: State } | undefined
}

const ADVICE = 'give the class a clone() method that returns a deep copy, or use plain data'

/**
 * Isolates the states of one event store from each other and from application code. DESIGN.md has the rules for private
 * fields.
 */
export class StateIsolator<State> {
  readonly #context: BlockContext
  readonly #where: string
  readonly #initial: IsolatedState<State>

  constructor(context: BlockContext, store: string, initial: State) {
    this.#context = context
    this.#where = `event store ${store}`
    const factories = new Map<object, () => object>()
    this.#initial = this.#isolate(initial, (instance) => {
      const create = factories.get(instance) ?? factoryOf(instance)
      if (create === undefined)
        refuseArgument(
          `\`initial\` of the ${this.#where} holds ${described(instance)} with mutable private fields, which all streams would share`,
          ADVICE,
        )
      const created = create()
      factories.set(created, create)
      return created
    })
  }

  /** Returns a fresh copy of the initial state. */
  initial(): State {
    const taken = this.#initial.take()
    if (taken !== undefined) return taken.state
    const found =
      'an instance in `initial` was mutated, and all streams share it because it has private fields'
    throw new DureError('invalid', `${this.#where}: ${found}: ${ADVICE}`)
  }

  /** Wraps a state that `evolve` returned, so that it can be cached and the application only ever receives copies. */
  isolate(state: State): IsolatedState<State> {
    let isCopyable = true
    const isolated = this.#isolate(state, (instance) => {
      if (isCopyable) this.#warn(instance)
      isCopyable = false
      return instance
    })
    if (isCopyable) return isolated
    const only = [{ state }]
    return { take: () => only.pop() }
  }

  #isolate(original: State, copyMutable: (instance: object) => object): IsolatedState<State> {
    const shared = new Set<object>()
    const copyHidden: CopyHidden = (instance, isMutable) => {
      if (hasClone(instance)) return instance.clone()
      const copy = isMutable ? copyMutable(instance) : instance
      if (copy === instance) shared.add(instance)
      return copy
    }
    const { state, isPlain } = copyState(original, copyHidden)
    if (isPlain) return { take: () => ({ state: copyPlainState(state) }) }
    // The application can still mutate an instance that was shared instead of copied, for example through an array that
    // a getter returns. Fingerprint each one now, so that `take` can detect a mutation.
    const fingerprints = [...shared].map((instance) => [instance, fingerprint(instance)] as const)
    const isIntact = () => fingerprints.every(([instance, before]) => fingerprint(instance) === before)
    return { take: () => (isIntact() ? copyState(state, copyHidden) : undefined) }
  }

  #warn(instance: object): void {
    const where = this.#where
    logOf(this.#context).warnOnce(
      { event: 'state-not-copyable', where },
      `${where}: the state holds ${described(instance)} with mutable private fields, which cannot be copied; every call folds its stream from the first event: ${ADVICE}`,
    )
  }
}

const hasClone = (instance: object): instance is { clone(): object } =>
  'clone' in instance && typeof instance.clone === 'function'
