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
  stuck: 'bad',
  failed: 'bad',
}

export const formatIso = (ms: number): string => new Date(ms).toISOString()

export const formatAgo = (ms: number): string => `${formatDuration(Math.max(0, Date.now() - ms))} ago`

export const formatIn = (ms: number): string => `in ${formatDuration(Math.max(0, ms - Date.now()))}`

/** Describes what a saga is waiting for, and its error if it has one. */
export function describeStatus({ state, waitsFor, dueAtMs, error, isCancelled }: SagaSummary): string {
  const waits =
    waitsFor.length === 0
      ? ''
      : `for ${waitsFor.join(', ')}${dueAtMs === undefined ? '' : `, ${formatIn(dueAtMs)}`}`
  const reason = shortened(isCancelled && !error?.includes('cancelled') ? `cancelled: ${error}` : error)
  return printable([waits, state === 'done' ? '' : reason].filter((part) => part !== '').join('; '))
}

export const shortened = (error = ''): string =>
  error.length > ERROR_CHARACTERS_MAX ? `${error.slice(0, ERROR_CHARACTERS_MAX - 1)}…` : error
