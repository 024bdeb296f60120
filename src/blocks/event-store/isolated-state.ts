import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { type CopyHidden, copyPlainState, copyState } from './copy-state.ts'
import { factoryOf, fingerprint } from './state-classes.ts'

/** A state that application code has no reference to. */
export interface IsolatedState<State> {
  /**
   * Returns a copy for the caller. Undefined if none can be made; the state must then be folded from its events again.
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
  /**
   * Instances in `initial` that can be neither copied nor constructed. Rebuilding a state from its events would not
   * produce new ones, so all states share them.
   */
  readonly #sharedByAll = new Set<object>()

  constructor(context: BlockContext, store: string, initial: State) {
    this.#context = context
    this.#where = `event store ${store}`
    const factories = new Map<object, () => object>()
    this.#initial = this.#isolate(initial, (instance) => {
      const create = factories.get(instance) ?? factoryOf(instance)
      if (create === undefined) {
        this.#sharedByAll.add(instance)
        this.#warn(instance, 'all streams share the one in `initial`, so it must never be mutated')
        return instance
      }
      const created = create()
      factories.set(created, create)
      return created
    })
  }

  /** A new initial state. */
  initial(): State {
    const taken = this.#initial.take()
    if (taken !== undefined) return taken.state
    const found =
      'an instance in `initial` was mutated, and all streams share it because it has private fields'
    throw new DureError('invalid', `${this.#where}: ${found}: ${ADVICE}`)
  }

  /** Takes ownership of a state that `evolve` returned. */
  isolate(state: State): IsolatedState<State> {
    let isCopyable = true
    const isolated = this.#isolate(state, (instance) => {
      if (isCopyable) this.#warn(instance, 'every call folds its stream from the first event')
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
      const copy = isMutable && !this.#sharedByAll.has(instance) ? copyMutable(instance) : instance
      if (copy === instance) shared.add(instance)
      return copy
    }
    const { state, isPlain } = copyState(original, copyHidden)
    if (isPlain) return { take: () => ({ state: copyPlainState(state) }) }
    // A shared instance can still be mutated, for example through an array that a getter returns.
    const fingerprints = [...shared].map((instance) => [instance, fingerprint(instance)] as const)
    const isIntact = () => fingerprints.every(([instance, before]) => fingerprint(instance) === before)
    return { take: () => (isIntact() ? copyState(state, copyHidden) : undefined) }
  }

  #warn(instance: object, consequence: string): void {
    const where = this.#where
    logOf(this.#context).warnOnce(
      { event: 'state-not-copyable', where },
      `${where}: the state holds ${described(instance)} with mutable private fields, which cannot be copied; ${consequence}: ${ADVICE}`,
    )
  }
}

const hasClone = (instance: object): instance is { clone(): object } =>
  'clone' in instance && typeof instance.clone === 'function'
