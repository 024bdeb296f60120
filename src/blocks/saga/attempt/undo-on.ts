import type { ErrorDetails } from '../../../foundation/error-details.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { listedClassOf, withCauses } from '../../core/listed-class.ts'
import type { Journal } from '../storage/journal.ts'
import { originalOf, storedFailureOf } from './step-result.ts'

/** A class of errors, with any constructor. */
export type ErrorClass = abstract new (...args: never[]) => object

export function checkUndoOn(classes: readonly ErrorClass[]): readonly ErrorClass[] {
  const isClass = (each: unknown): boolean =>
    typeof each === 'function' && each.prototype !== undefined && each.name !== ''
  if (Array.isArray(classes) && classes.every(isClass)) return [...classes]
  return refuseArgument(
    `undoOn is ${described(classes)}`,
    'pass an array of named classes, such as [Declined, SoldOut]',
  )
}

/** Classes that outages and bugs have too, and that are therefore no business errors. */
const GENERAL_CLASS = /^(Aggregate|Dure|Range|Reference|Syntax|Type|Abort|Timeout)?Error$/

/** Tells the reader of a stuck run's error how to make such an error compensate the run. */
export function describeListing(details: ErrorDetails | undefined): string {
  const name = details && originalOf(details).name
  const advice =
    !name || GENERAL_CLASS.test(name)
      ? "throw a class of your own, and list that in the saga's undoOn"
      : `list its class in the saga's undoOn: [${name}]`
  return ` (if this error should compensate the run, ${advice})`
}

/**
 * The business errors of a saga. Jobs and children run in processes that may lack the classes, so they go by name.
 * The saga's own code goes by `instanceof`, because a minifier may give unrelated classes the same name.
 */
export class UndoOn {
  readonly names: readonly string[]
  readonly #classes: readonly ErrorClass[] | undefined

  private constructor(names: readonly string[], classes?: readonly ErrorClass[]) {
    this.names = names
    this.#classes = classes
  }

  /** The list of a run: that of its saga, or else, without an `onError`, that of its parent. It is empty by default. */
  static of(
    { undoOn, onError }: { readonly undoOn: readonly ErrorClass[] | undefined; readonly onError: unknown },
    { run }: Journal,
  ): UndoOn {
    if (undoOn !== undefined)
      return new UndoOn(
        undoOn.map(({ name }) => name),
        undoOn,
      )
    return new UndoOn(onError === undefined ? (run.undoOn ?? []) : [])
  }

  /** Returns the name of the listed class that the error, one of its causes, or all errors of an `AggregateError` have. */
  match(error: unknown, steps: Journal['steps']): string | undefined {
    for (const each of withCauses(error)) {
      const stored = storedFailureOf(each)
      if (stored !== undefined) {
        const { listedAs = '' } = stored.failure
        if (this.names.includes(listedAs)) return listedAs
        // A child with a policy of its own, or a job that was added without this one, has not looked for these classes.
        const { child, jobs } = steps.get(stored.step) ?? {}
        return child || jobs
          ? withCauses(each)
              .slice(1)
              .map((copy) => listedClassOf(copy, this.names))
              .find(Boolean)
          : undefined
      }
      const listed = this.#classOf(each) ?? this.#ofMembers(each, steps)
      if (listed !== undefined) return listed
    }
    return undefined
  }

  #classOf(error: object): string | undefined {
    if (this.#classes === undefined) return listedClassOf(error, this.names)
    return this.#classes.find((listed) => isInstance(error, listed))?.name
  }

  #ofMembers(error: object, steps: Journal['steps']): string | undefined {
    if (!isInstance(error, AggregateError)) return undefined
    const matches = (error as AggregateError).errors.map((member) =>
      member !== error ? this.match(member, steps) : undefined,
    )
    return matches.includes(undefined) ? undefined : matches[0]
  }
}

function isInstance(error: object, type: ErrorClass): boolean {
  try {
    return error instanceof type
  } catch {
    // A revoked proxy belongs to no class.
    return false
  }
}
