import type { JobPhase, JobState } from '../../blocks/queue/handle/job-state.ts'
import type { PerKey } from '../../blocks/queue/inspect.ts'
import { stringifyAnyDepth } from '../../foundation/json/json-depth.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable, type Style, type Tone } from '../../terminal/style.ts'
import { type Cell, type Column, renderTable } from '../../terminal/table.ts'

export const tones: Readonly<Record<JobPhase, Tone>> = {
  waiting: 'plain',
  delayed: 'quiet',
  running: 'strong',
  done: 'good',
  failed: 'bad',
  cancelled: 'warn',
  expired: 'warn',
}

/** A time relative to now, such as `in 3.0 s` or `5 min 2 s ago`. */
export function formatRelative(atMs: number): string {
  const aheadMs = atMs - Date.now()
  return aheadMs > 0 ? `in ${formatDuration(aheadMs)}` : `${formatDuration(-aheadMs)} ago`
}

/** Escapes control characters, and truncates the string to one short line. */
export function oneLine(text: string, charactersMax: number): string {
  const escaped = printable(text.slice(0, charactersMax + 1).toWellFormed())
  return escaped.length > charactersMax ? `${escaped.slice(0, charactersMax - 1).toWellFormed()}…` : escaped
}

/**
 * Fits a job's name or key into a table cell. It leaves out the middle, because keys such as paths and URLs often differ
 * only at their end.
 */
export function labelCell(label: string | undefined, charactersMax: number): Cell {
  const text = printable(label ?? '')
  if (text.length <= charactersMax) return { text }
  const endLength = Math.floor(charactersMax / 2)
  return { text: `${text.slice(0, charactersMax - endLength - 1)}…${text.slice(-endLength)}`.toWellFormed() }
}

export const formatPerKey = ({ concurrency, perSecond }: PerKey = {}): string =>
  [concurrency && `concurrency ${concurrency}`, perSecond && `${perSecond}/s`].filter(Boolean).join(', ')

export const NAME_CHARACTERS_MAX = 32

/** Renders a table without the columns in which every cell is empty. */
export function renderUsedColumns(columns: readonly Column[], rows: readonly Cell[][], style: Style): string {
  const used = columns.map((_, at) => rows.some((row) => row[at]!.text !== ''))
  const isUsed = (_: unknown, at: number): boolean => used[at]!
  return renderTable(
    columns.filter(isUsed),
    rows.map((row) => row.filter(isUsed)),
    style,
  )
}

export const formatValue = (value: unknown, charactersMax: number): string =>
  value === undefined ? '' : oneLine(stringifyAnyDepth(value), charactersMax)

const iso = (atMs: number | undefined): string | undefined =>
  atMs === undefined ? undefined : new Date(atMs).toISOString()

/** Converts a job for `--json` output, with times in ISO 8601 like the CLI's other JSON output. */
export const jobToJson = ({
  addedAtMs,
  dueAtMs,
  startedAtMs,
  endedAtMs,
  failures,
  ...rest
}: JobState): object => ({
  ...rest,
  failures: failures.map(({ failedAtMs, ...failure }) => ({ ...failure, failedAt: iso(failedAtMs) })),
  addedAt: iso(addedAtMs),
  dueAt: iso(dueAtMs),
  startedAt: iso(startedAtMs),
  endedAt: iso(endedAtMs),
})

export const noSuchJob = (queue: string, id: string): string =>
  `${queue} has no job ${printable(id)}: it was never added, or its outcome is no longer kept; see \`dure job list ${queue}\``
