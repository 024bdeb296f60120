import { NEVER, type RunRecord, type StepRecord } from '../../storage/saga-rows.ts'

const TIMES = new Set(['beganAt', 'endedAt', 'keyUsedAt', 'occurredAt', 'untilMs', 'rank'])

/** Formats a time since the start as `minutes:seconds`. A rank may add a fraction of a millisecond, such as `+1/1024`. */
export function describeTime(elapsedMs: number): string {
  const pad = (value: number, length: number): string => `${Math.floor(value)}`.padStart(length, '0')
  const millis = elapsedMs % 1_000 < 1 ? '' : `.${pad(elapsedMs % 1_000, 3)}`
  const fraction = elapsedMs % 1 === 0 ? '' : `+${(elapsedMs % 1) * 1_024}/1024`
  return `${pad(elapsedMs / 60_000, 2)}:${pad((elapsedMs / 1_000) % 60, 2)}${millis}${fraction}`
}

/** Leaves out the details of errors, whose stacks depend on the source files. */
export const describeValue = (value: unknown): string =>
  `${JSON.stringify(value, (field, inner) => (/^details$|^stack$/.test(field) ? undefined : inner))}`.replaceAll(
    '"',
    '',
  )

/** Prints every stored field of each step, so that any change to the format of the journal shows. */
export function describeRecords(
  { phase, frontier }: RunRecord,
  steps: ReadonlyMap<string, StepRecord>,
  startMs: number,
): string[] {
  const describeField = ([field, value]: [string, unknown]): string => {
    if (value === true || field === 'errorDetails') return field
    if (field === 'undoFailures') return `${field}=${(value as { readonly count: number }).count}`
    if (!TIMES.has(field)) return `${field}=${describeValue(value)}`
    return `${field}=${value === NEVER ? 'never' : describeTime(Number(value) - startMs)}`
  }
  const lines = [...steps]
    .sort(([, left], [, right]) => left.order - right.order)
    .map(
      ([name, { order, ...fields }]) =>
        `${order} ${name}: ${Object.entries(fields).map(describeField).sort().join(' ')}`,
    )
  return [
    ...lines,
    `run: phase=${phase}${frontier === undefined ? '' : ` frontier=${describeValue(frontier)}`}`,
  ]
}
