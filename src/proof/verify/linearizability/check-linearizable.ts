import { checkOptions } from '../../../foundation/check-names.ts'
import type { History } from '../history/operation.ts'
import type { RecordedHistory } from '../history/recorded-history.ts'
import type { Budget } from '../verdict/budget.ts'
import { combineParts, type LinearizabilityResult, type PartResult } from './linearizability-result.ts'
import type { Model } from './model.ts'
import type { LibraryModel } from './models/library-model.ts'
import type { AnyLibraryModel } from './models/models.ts'
import { type PartSearch, type Specification, specificationOf } from './specification.ts'
import { type Part, partsOf } from './split-history.ts'
import { describeWitness } from './witness/describe-witness.ts'

export interface CheckOptions {
  /** Defaults to 20,000,000 steps (some seconds) and 512 MB. */
  readonly budget?: Budget
  /** Whether to continue with the other keys after finding a violation. */
  readonly findAll?: boolean
}

/** Any model that a history can be checked against: a built-in model, a user's model, or a specification with its own search. */
export type AnyModel<Input, Output> =
  // biome-ignore lint/suspicious/noExplicitAny: the states of a model concern the model alone.
  Model<any, Input, Output> | Specification<Input, Output>

/**
 * Checks whether a history could have come from a single copy of the object that executes one operation at a
 * time, each between its call and its return (Herlihy and Wing 1990). An operation with an unknown outcome
 * takes effect at any time after its call, or never. A failed one never does.
 *
 * ```ts
 * const result = checkLinearizable(readHistory('etcd_007.log'), models.casRegister())
 * if (result.verdict === 'invalid') console.error(result.witness.drawing)
 * ```
 *
 * A history from a file needs one of the built-in `models`. A history from a `HistoryRecorder` may also use your own
 * model. Both `valid` and `invalid` are exact for the recorded history, but `valid` says nothing about behavior that
 * the model leaves out.
 */
export function checkLinearizable(
  history: RecordedHistory,
  model: AnyLibraryModel,
  options?: CheckOptions,
): LinearizabilityResult
export function checkLinearizable<Input, Output>(
  history: History<Input, Output>,
  model: AnyModel<Input, Output>,
  options?: CheckOptions,
): LinearizabilityResult
export function checkLinearizable<Input, Output>(
  history: RecordedHistory | History<Input, Output>,
  model: AnyModel<Input, Output> | AnyLibraryModel,
  options: CheckOptions = {},
): LinearizabilityResult {
  checkOptions('checkLinearizable', options, { budget: 'object', findAll: 'boolean' })
  const { budget = {}, findAll = false } = options
  const split = splitHistory(history as History<Input, Output>, model as AnyModel<Input, Output>)
  return combineParts(takeTurns(split.parts, specificationOf(split.model), budget, findAll))
}

/** A history split by key, with its model. Each part can be checked independently, even in another thread. */
export interface SplitHistory<Input, Output, Of> {
  readonly parts: readonly Part<Input, Output>[]
  /**
   * The model to check the parts against. A built-in model has its unset options filled in from the conventions of the
   * tool that recorded the history.
   */
  readonly model: Of
}

/**
 * Splits a history into parts that share no key, so that each can be checked separately.
 *
 * ```ts
 * const { parts, model } = splitHistory(readHistory(file), models.casRegister())
 * // in a worker: modelNamed(model.name, model.options)
 * const result = combineParts(parts.map((part) => checkPart(part, model)))
 * ```
 */
export function splitHistory<State, Input, Output>(
  history: RecordedHistory,
  model: LibraryModel<State, Input, Output>,
): SplitHistory<Input, Output, LibraryModel<State, Input, Output>>
export function splitHistory<Input, Output, Of extends AnyModel<Input, Output>>(
  history: History<Input, Output>,
  model: Of & AnyModel<Input, Output>,
): SplitHistory<Input, Output, Of>
export function splitHistory<Input, Output>(
  history: RecordedHistory | History<Input, Output>,
  model: AnyModel<Input, Output> | AnyLibraryModel,
): SplitHistory<Input, Output, AnyModel<Input, Output>> {
  if (!('events' in history)) return { parts: partsOf(history, specificationOf(model)), model }
  if (!('decode' in model))
    throw new TypeError('a recorded history was given with a model that cannot read one: use one of models')
  const resolved = (model as AnyLibraryModel).forOrigin(history.origin)
  return { parts: partsOf(resolved.decode(history), specificationOf(resolved)), model: resolved }
}

/** Checks the linearizability of one of the independent parts that `splitHistory` returns. */
export function checkPart<Input, Output>(
  part: Part<Input, Output>,
  model: AnyModel<Input, Output>,
  budget: Budget = {},
): PartResult {
  return takeTurns([part], specificationOf(model), budget, false)[0]!
}

const STEPS = 20_000_000
const MEMORY_BYTES = 512 * 2 ** 20
/**
 * The independent parts of a history are searched round-robin. Each gets this many steps in the first round, and
 * `TURN_GROWTH` times more in each further round.
 */
const TURN_STEPS = 2_000
const TURN_GROWTH = 4
/** The number of steps between budget checks. */
const SLICE_STEPS = 4_096

/**
 * Checks the independent parts of a history round-robin, so that one slow part cannot use up the budget before a
 * violation in another part is found. A part that needs too much memory is abandoned, and the others continue.
 */
function takeTurns<Input, Output>(
  parts: readonly Part<Input, Output>[],
  model: Specification<Input, Output>,
  { steps: stepsMax = STEPS, memoryBytes: memoryMax = MEMORY_BYTES, isOver }: Budget,
  findAll: boolean,
): PartResult[] {
  const results: PartResult[] = []
  let open = parts.map((part) => new OpenPart(part, model))
  let steps = 0
  let heldBytes = 0
  let over: string | undefined
  for (let turn = TURN_STEPS; open.length > 0; turn *= TURN_GROWTH) {
    const unfinished: OpenPart<Input, Output>[] = []
    for (const part of open) {
      if (over !== undefined) {
        results.push(part.unknown(over))
        continue
      }
      heldBytes -= part.memoryBytes
      let verdict: 'valid' | 'invalid' | undefined
      let given: string | undefined
      for (let left = turn; left > 0 && verdict === undefined && given === undefined; left -= SLICE_STEPS) {
        const before = part.steps
        verdict = part.run(Math.min(left, SLICE_STEPS, stepsMax - steps))
        steps += part.steps - before
        if (verdict !== undefined) break
        if (steps >= stepsMax) over = 'the step budget is exhausted'
        else if (isOver?.()) over = 'the time limit was reached'
        if (heldBytes + part.memoryBytes > memoryMax) given = 'the memory budget is exhausted'
        given ??= over
      }
      if (given !== undefined) results.push(part.unknown(given))
      else if (verdict === 'valid') results.push(part.valid())
      else if (verdict === 'invalid') {
        results.push(part.invalid())
        if (!findAll) return results
      } else {
        heldBytes += part.memoryBytes
        unfinished.push(part)
      }
    }
    open = unfinished
  }
  return results
}

class OpenPart<Input, Output> {
  readonly #part: Part<Input, Output>
  readonly #model: Specification<Input, Output>
  #search: PartSearch | undefined

  constructor(part: Part<Input, Output>, model: Specification<Input, Output>) {
    this.#part = part
    this.#model = model
  }

  run(stepsMax: number): 'valid' | 'invalid' | undefined {
    const { operations, keys } = this.#part
    this.#search ??= this.#model.prepare(operations, keys).search(Int32Array.from(operations.keys()))
    return this.#search.run(stepsMax)
  }

  get steps(): number {
    return this.#search?.steps ?? 0
  }

  get memoryBytes(): number {
    return this.#search?.memoryBytes ?? 0
  }

  valid(): PartResult {
    return { verdict: 'valid', ...this.#base() }
  }

  unknown(reason: string): PartResult {
    return { verdict: 'unknown', reason, ...this.#base() }
  }

  invalid(): PartResult {
    const base = this.#base()
    // Free the finished search's memory before building the counterexample, which runs further searches.
    this.#search = undefined
    return { verdict: 'invalid', witness: describeWitness(this.#part, this.#model), ...base }
  }

  #base() {
    return {
      key: this.#part.keys.join(', '),
      spent: { steps: this.steps, memoryBytes: this.memoryBytes },
    }
  }
}
