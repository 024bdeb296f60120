import type { HistoryValue } from '../../history/event.ts'
import { HistoryError } from '../../history/history-error.ts'
import type { History, Operation } from '../../history/operation.ts'
import { pairEvents } from '../../history/pair-events.ts'
import { type HistoryOrigin, lineOfEvent, type RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'
import { formatValue } from '../../history/value/format-value.ts'
import { valueKey } from '../../history/value/value-key.ts'
import type { Model } from '../model.ts'

/** A built-in model, which can also decode recorded histories. */
export interface LibraryModel<State, Input, Output> extends Model<State, Input, Output> {
  /** The model's name as it is given on the command line, such as `cas-register`. */
  readonly name: string
  /** The model's options. `modelNamed(name, options)` recreates it in another thread. */
  readonly options: ModelOptions
  /** The same model, with unset options taken from the conventions of the tool that recorded the history. */
  forOrigin(origin: HistoryOrigin): LibraryModel<State, Input, Output>
  /** Decodes the operations of a recorded history. Throws a `HistoryError` that names any event that does not fit the model. */
  decode(history: RecordedHistory): History<Input, Output>
}

/** Options of the built-in models. Their defaults depend on the tool that recorded the history; see `HistoryOrigin`. */
export interface ModelOptions {
  /** The initial value of a register, a key, a counter or a list. */
  readonly initial?: HistoryValue
  /** Whether a read of null means that the value was absent, or carries no information. */
  readonly nilRead?: 'absent' | 'any'
  /** Whether a compare-and-set that is recorded as failed did run and found another value. */
  readonly failedCas?: 'ran' | 'did-not-run'
  /** Whether only the process that acquired a lock may release it. */
  readonly holders?: 'checked' | 'not-checked'
}

/** Creates the error for a call's value or response that has the wrong shape. */
export type WrongShape = (part: 'value' | 'answer', expected: string) => HistoryError

/**
 * Converts a recorded operation of one type, such as `read`, to the model's input and output. Returning undefined omits
 * the operation from the check.
 */
export type Decode<Input, Output> = (
  operation: RecordedOperation,
  wrongShape: WrongShape,
) => { readonly input: Input; readonly output: Output | undefined } | undefined

/**
 * Converts a recorded history's operations to a model's inputs and outputs. A failed operation is dropped, unless the
 * `failed` callback returns true to say that it ran and the failure is its result.
 */
export function decodeWith<Input, Output>(
  history: RecordedHistory,
  model: string,
  functions: Readonly<Record<string, Decode<Input, Output>>>,
  failed?: (operation: RecordedOperation) => boolean,
): History<Input, Output> {
  const operations: Operation<Input, Output>[] = []
  for (const recorded of pairEvents(history)) {
    const { process, f, call, outcome, return: returned } = recorded
    const decode = Object.hasOwn(functions, f) ? functions[f]! : undefined
    if (decode === undefined) {
      throw problemAt(history, call, {
        found: `the function ${f}`,
        expected: `one of ${Object.keys(functions).join(', ')}`,
        advice: `These are the functions of the model ${model}: choose the model that fits the history.`,
      })
    }
    const answered = outcome === 'failed' && failed?.(recorded) === true
    if (outcome === 'failed' && !answered) continue
    const decoded = decode(recorded, (part, expected) =>
      problemAt(history, part === 'value' ? call : (returned ?? call), {
        found: `${part === 'value' ? 'a call of' : 'the answer of'} ${f} with ${formatValue(recorded[part])}`,
        expected,
        advice: 'Choose the model that fits the history, or record what the model requires.',
      }),
    )
    if (decoded === undefined) continue
    operations.push({
      process,
      input: decoded.input,
      output: outcome === 'unknown' ? undefined : decoded.output,
      call,
      return: returned,
      outcome: answered ? 'ok' : outcome,
    })
  }
  return operations
}

function problemAt(
  history: RecordedHistory,
  index: number,
  parts: { readonly found: string; readonly expected: string; readonly advice: string },
): HistoryError {
  const line = lineOfEvent(
    history,
    history.events.findIndex((event) => event.index === index),
  )
  return new HistoryError({ ...parts, index, ...(line === undefined ? {} : { line }) })
}

/** Returns an operation's key, if it has one, as an object to spread into the model's input. */
export const keyOf = ({ key }: RecordedOperation): { readonly key?: string } =>
  key === undefined ? NO_KEY : { key: keyText(key) }

/** Converts a key to a string. String keys are kept unchanged, so that they are recognizable in messages. */
export const keyText = (key: HistoryValue): string => (typeof key === 'string' ? key : valueKey(key))

/** Returns the name of the object that a call addresses: its `key`, or `''` if the history has only one object. */
export const keysOf = ({ key }: { readonly key?: string | undefined }): readonly string[] =>
  key === undefined ? ONE_OBJECT : [key]

const NO_KEY = {}
const ONE_OBJECT: readonly string[] = ['']

/** Formats a call as `write 3`, or as `write a 3` if it names an object. */
export const callText = (name: string, key: string | undefined, ...parts: readonly string[]): string =>
  [name, ...(key === undefined ? [] : [key]), ...parts].join(' ')

/** Formats a value compactly for a counterexample, without quotes around simple strings. */
export function shortText(value: HistoryValue | undefined): string {
  if (typeof value === 'string' && /^[\w.-]+$/.test(value)) return value
  return formatValue(value, { charactersMax: 40 })
}
