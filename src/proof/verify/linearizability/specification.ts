import type { Operation } from '../history/operation.ts'
import type { Model } from './model.ts'
import type { CompiledModel, PruningFor } from './search/compiled-model.ts'
import { InternedModel } from './search/interned-model.ts'
import { Times } from './search/schedule.ts'
import { Search } from './search/search.ts'
import { structuralKey } from './search/structural-key.ts'

/**
 * What the linearizability checker needs from a model. It hides which search is used: the generic one, or one that is
 * specific to the model.
 */
export interface Specification<Input, Output> {
  keysOf(input: Input): readonly string[]
  /**
   * Whether an operation is read-only. Such an operation is dropped from the history if its outcome is unknown, because
   * it then carries no information.
   */
  observes(input: Input, output: Output | undefined): boolean
  /**
   * Compiles one independent part of a history for the search.
   *
   * An operation with an unknown outcome can normally take effect at any time after its call. A 1 in `skippable`
   * narrows that to before its recorded return, or never. Implementations are free to ignore `skippable`.
   */
  prepare(
    operations: readonly Operation<Input, Output>[],
    keys: readonly string[],
    skippable?: Uint8Array,
  ): PreparedPart
  describe(input: Input, output: Output | undefined): string
}

/** An independent part of a history, compiled for searching. Its operations are identified by their index. */
export interface PreparedPart {
  /** Starts a search over a subset of the operations, given in call order. */
  search(chosen: Int32Array): PartSearch
}

/**
 * The search for a linearization of one independent part of a history. It can be paused, so that all parts can be
 * searched round-robin.
 */
export interface PartSearch {
  /** Runs for at most `stepsMax` steps. Returns undefined if the search is unfinished. */
  run(stepsMax: number): 'valid' | 'invalid' | undefined
  readonly steps: number
  /** The estimated memory of the search's data structures. */
  readonly memoryBytes: number
  /**
   * After `run` returns `valid`: the operation indexes in linearization order. Operations with an unknown outcome are
   * omitted if they had no visible effect.
   */
  order(): ArrayLike<number>
  /** Describes the state after each of the last `count` operations of `order()`. */
  lastStates(count: number): string[]
}

/** A model that comes with hints for the search. */
export interface HintedModel<State, Input, Output> extends Model<State, Input, Output> {
  pruningOf(
    compiled: InternedModel<State, Input, Output>,
    operations: readonly Operation<Input, Output>[],
  ): PruningFor
}

/** Returns the model itself if it has its own search, and otherwise wraps it with the generic search. */
export function specificationOf<State, Input, Output>(
  model: Model<State, Input, Output> | HintedModel<State, Input, Output> | Specification<Input, Output>,
): Specification<Input, Output> {
  if ('prepare' in model) return model
  return {
    keysOf: (input) => model.keysOf?.(input) ?? ONE_OBJECT,
    observes: (input, output) => model.observes?.(input, output) ?? false,
    prepare: (operations, _, skippable) => {
      const compiled = new InternedModel(
        operations,
        model,
        'pruningOf' in model ? (interned) => model.pruningOf(interned, operations) : undefined,
      )
      const calls = Float64Array.from(operations, ({ call }) => call)
      const returns = Float64Array.from(operations, ({ outcome, return: returned }, i) =>
        outcome === 'ok' || skippable?.[i] === 1 ? returned! : Number.POSITIVE_INFINITY,
      )
      const times = new Times(calls, returns, skippable ?? new Uint8Array(operations.length))
      return { search: (chosen) => new CompiledSearch(new Search(times, compiled, chosen), compiled) }
    },
    describe: (input, output) =>
      model.describe?.(input, output) ??
      `${structuralKey(input)}${output === undefined ? '' : ` → ${structuralKey(output)}`}`,
  }
}

const ONE_OBJECT: readonly string[] = ['']

class CompiledSearch implements PartSearch {
  readonly #search: Search
  readonly #model: CompiledModel

  constructor(search: Search, model: CompiledModel) {
    this.#search = search
    this.#model = model
  }

  run(stepsMax: number): 'valid' | 'invalid' | undefined {
    return this.#search.run(stepsMax)
  }

  get steps(): number {
    return this.#search.steps
  }

  get memoryBytes(): number {
    return this.#search.memoryBytes
  }

  order(): ArrayLike<number> {
    return this.#search.order()
  }

  lastStates(count: number): string[] {
    let state = this.#model.initial
    const states = Array.from(
      this.#search.order(),
      (operation) => (state = this.#model.step(state, operation)),
    )
    return states.slice(-count).map((each) => this.#model.describeState(each))
  }
}
