import type { SagaSummary, StepState } from '../../blocks/saga/inspect.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable, type Tone } from '../../terminal/style.ts'

const ERROR_CHARACTERS_MAX = 80

export const tones: Readonly<Record<SagaSummary['state'] | StepState['state'], Tone>> = {
  done: 'good',
  running: 'plain',
  waiting: 'quiet',
  undoing: 'warn',
  undone: 'warn',
  stopped: 'quiet',
  skipped: 'warn',
  'undo-skipped': 'warn',
  stuck: 'bad',
  failed: 'bad',
}

export const formatIso = (ms: number): string => new Date(ms).toISOString()

export const formatAgo = (ms: number): string => `${formatDuration(Math.max(0, Date.now() - ms))} ago`

export const formatIn = (ms: number): string => `in ${formatDuration(Math.max(0, ms - Date.now()))}`

/** Describes what a saga is waiting for, and its error if it has one. */
export function describeStatus(run: SagaSummary): string {
  const { state, waitsFor, dueAtMs, error, isCancelled, isRetrying } = run
  const waits =
    waitsFor.length === 0 || isRetrying
      ? ''
      : `for ${waitsFor.join(', ')}${dueAtMs === undefined ? '' : `, ${formatIn(dueAtMs)}`}`
  const reason = shortened(isCancelled && !error?.includes('cancelled') ? `cancelled: ${error}` : error)
  return printable([waits, state === 'done' ? '' : reason].filter((part) => part !== '').join('; '))
}

/** Says who resumes a stuck saga. Such a saga has a due time but no retry if it is offered to other code. */
export function describeHold({ retryAtMs, dueAtMs }: SagaSummary): string {
  if (retryAtMs !== undefined) return `retries by itself ${formatIn(retryAtMs)}`
  return dueAtMs === undefined ? 'needs an operator' : 'needs other code'
}

/** Replaces the library's options in a message with the flags of the command line. */
export const withFlags = (message: string): string =>
  message
    .replace('retry with `from`', 'retry with --from STEP')
    .replace('or cancel the run', 'or use dure saga undo')
    .replace('retry({ acceptChanges: true })', 'dure saga retry --accept-changes')
    .replace(/(without|leave out) `from`/, '$1 --from')
    .replace('that may run again in `repeat`', 'that may run again with --repeat STEP')
    .replace('An empty `repeat`', '--repeat-none')
    .replace('keepMessages: true', '--keep-messages')
    .replace('keepMessages: false', '--drop-messages')
    .replace(
      'pass `repeat` only with `from`, or in a restart',
      'the --repeat flags need --from STEP, or a restart',
    )

export const shortened = (error = ''): string =>
  error.length > ERROR_CHARACTERS_MAX ? `${error.slice(0, ERROR_CHARACTERS_MAX - 1)}…` : error
