import { type ErrorDetails, errorFromDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { resultToJson } from '../../../foundation/json/to-json.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import { readBySchema } from '../../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import { withoutIds } from '../storage/derived-ids.ts'
import { checkDataSize } from '../storage/journal.ts'
import type { Failure, StepEnd } from '../storage/saga-rows.ts'
import { unreadableResult } from './call-handler.ts'

/** Returns a decoded copy of a stored value, so that the caller can mutate it without changing the journal. */
export function decode<Value>(stored: unknown, schema?: StandardSchema<Value>): Value | Promise<Value> {
  const value: unknown = typeof stored === 'object' ? JSON.parse(JSON.stringify(stored)) : stored
  return schema === undefined ? (value as Value) : readBySchema(schema, value)
}

/**
 * Calls `use` with a handler's return value: synchronously for a plain value, or once it resolves for a promise. An
 * unconditional `await` would let other code mutate a plain value first.
 */
export function whenReturned<Result>(
  returned: unknown,
  use: (value: unknown) => Result | Promise<Result>,
): Result | Promise<Result> {
  const isThenable = typeof (returned as Partial<PromiseLike<unknown>> | undefined)?.then === 'function'
  return isThenable ? Promise.resolve(returned).then(use) : use(returned)
}

export const CAUSES_MAX = 5
const stepFailures = new WeakMap<object, { readonly step: string; readonly failure: Failure }>()

/** If the error is a step's stored failure, returns that step and failure. */
export const storedFailureOf = (error: object): ReturnType<typeof stepFailures.get> => stepFailures.get(error)

/** Whether the error is a step's stored failure, as thrown by `resultOf`. Every replay throws such an error again. */
export const isStepFailure = (error: unknown): boolean => stepFailures.has(error as object)

/** Returns the steps whose failures are this error, its causes, or the members of an `AggregateError`. */
export function failedStepsIn(error: unknown, depth = 0): string[] {
  if (isStepFailure(error)) return [stepFailures.get(error as object)!.step]
  if (!Error.isError(error) || depth === CAUSES_MAX) return []
  const members: unknown[] = error instanceof AggregateError ? error.errors : []
  return [error.cause, ...members].flatMap((each) => failedStepsIn(each, depth + 1))
}

/** Returns the stored result of a step, or throws its stored failure. */
export async function resultOf<Result>(
  name: string,
  end: StepEnd,
  schema?: StandardSchema<Result>,
  onUnreadable: (error: DureError) => Promise<never> = (error) => Promise.reject(error),
): Promise<Result> {
  if ('failed' in end) {
    const { details, message, name: errorName, code } = end.failed
    const cause = Object.assign(details === undefined ? new Error() : errorFromDetails(details), {
      message,
      ...(errorName !== undefined && { name: errorName }),
      ...(code !== undefined && { code }),
    })
    // A child fails with the `step-failed` of its own step. It takes the name of that step's error, so that one test fits both.
    if (details?.code === 'step-failed') cause.name = originalOf(details).name
    const error =
      code === 'not-acquired'
        ? new DureError('not-acquired', message, details && { cause })
        : new DureError('step-failed', `the step ${name} failed: ${message}`, { cause })
    stepFailures.set(error, { step: name, failure: end.failed })
    throw error
  }
  try {
    return await decode(end.result, schema)
  } catch (cause) {
    return onUnreadable(unreadableResult(name, cause))
  }
}

/** The error that a handler has thrown, inside the `step-failed` errors around it. */
export const originalOf = (details: ErrorDetails): ErrorDetails =>
  details.code === 'step-failed' && details.cause !== undefined ? originalOf(details.cause) : details

/** The result of a saga function, encoded for its `end` row, or the error that prevents storing it. */
export type Returned = { readonly json: string; readonly result: unknown } | { readonly error: unknown }

export function encodeReturned(context: BlockContext, saga: string, returned: unknown): Returned {
  try {
    const json = resultToJson(returned === undefined ? {} : { result: returned })
    checkDataSize(json, 'the result of the saga')
    const { result } = JSON.parse(json) as { readonly result?: unknown }
    warnIfTypeChanges(context, { saga, returned, decoded: result })
    return { json, result }
  } catch (error) {
    return { error }
  }
}

interface StoredResult {
  readonly saga: string
  /** The name of the step that returned the value. Undefined for the result of the saga itself. */
  readonly step?: string
  readonly returned: unknown
  /** The value as it is read back after being stored as JSON. */
  readonly decoded: unknown
}

/**
 * Warns if storing a result as JSON changes its type, as with a `Date` or a class instance. It warns once per step
 * name; names that differ only in an embedded id count as the same.
 */
export function warnIfTypeChanges(
  context: BlockContext,
  { saga, step, returned, decoded }: StoredResult,
): void {
  const change = changedType(returned, decoded)
  if (change === undefined) return
  const field = `result${change.path}`
  const where = `saga ${saga}`
  const subject = step === undefined ? 'the saga function' : `the step ${step}`
  const advice =
    step === undefined || change.type === 'undefined'
      ? 'return plain JSON'
      : 'give the step a `schema`, or return plain JSON'
  logOf(context).warnOnce(
    { event: 'type-changed', where, step, field },
    `${where}: ${subject} returned ${change.type} as ${field}, which is stored as JSON and read back as ${change.becomes}: ${advice}`,
    `type-changed ${saga}/${withoutIds(step ?? '')}`,
  )
}

interface Change {
  readonly path: string
  readonly type: string
  readonly becomes: string
}

function changedType(returned: unknown, decoded: unknown): Change | undefined {
  if (returned === undefined && decoded === null) return { path: '', type: 'undefined', becomes: 'null' }
  if (typeof returned !== 'object' || returned === null || decoded === undefined) return undefined
  if (!isPlain(returned)) {
    if (typeof decoded === 'object' && decoded !== null && !isPlain(decoded)) return undefined
    const becomes = typeof decoded === 'object' ? 'a plain object' : `a ${typeof decoded}`
    return { path: '', type: `an instance of ${returned.constructor?.name || 'a class'}`, becomes }
  }
  if (typeof decoded !== 'object' || decoded === null) return undefined
  for (const [name, field] of Object.entries(returned)) {
    const change = changedType(field, (decoded as Readonly<Record<string, unknown>>)[name])
    if (change !== undefined)
      return { ...change, path: `${Array.isArray(returned) ? `[${name}]` : `.${name}`}${change.path}` }
  }
  return undefined
}

/** Whether the value is a plain object, including one from another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null
}
