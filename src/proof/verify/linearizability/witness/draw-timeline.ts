import type { Timeline, TimelineBar } from './witness.ts'

/** The default maximum width of a timeline drawing. It leaves two columns of an 80-column terminal free. */
export const COLUMNS_MAX = 78
/** The width limit of a label that is printed beside its bar. */
const TEXT_COLUMNS_MAX = 36

/**
 * Draws operations on a timeline.
 *
 * ```text
 * process 1  ├─ write 1 ─┤  ├─ write 2 ─┤
 * process 2                               ┣━ read → 1 ━┫ ✗
 *            0           1  2           3 4            5
 * ```
 *
 * Each bar spans from call to return, with the event numbers below. The heavy bar is the operation that cannot be
 * ordered. If the drawing exceeds `columnsMax`, each operation gets its own row. If it is still too wide, the earliest
 * operations are omitted.
 */
export function drawTimeline(timeline: Timeline, columnsMax = COLUMNS_MAX): string {
  return pictureOf(timeline, columnsMax).lines.join('\n')
}

/** A drawing, and how many operations are left out of it. */
export interface Picture {
  readonly lines: readonly string[]
  readonly hidden: number
}

export function pictureOf(timeline: Timeline, columnsMax = COLUMNS_MAX): Picture {
  const whole = drawByProcess(timeline)
  return widthOf(whole) <= columnsMax ? { lines: whole, hidden: 0 } : drawByOperation(timeline, columnsMax)
}

const widthOf = (lines: readonly string[]): number => Math.max(0, ...lines.map((line) => line.length))

/** Draws the timeline with one row per process, and each operation's label inside its bar. */
function drawByProcess({ events, rows }: Timeline): string[] {
  const bars = rows.flatMap((row) => row.bars)
  const endingAt = new Map(bars.map((bar) => [bar.to, bar]))
  const gap = String(events.at(-1) ?? 0).length + 1
  const columns: number[] = []
  for (let event = 0; event < events.length; event++) {
    const bar = endingAt.get(event)
    const before = event === 0 ? 0 : columns[event - 1]! + gap
    columns.push(bar === undefined ? before : Math.max(before, columns[bar.from]! + bar.text.length + 5))
  }
  const margin = Math.max(...rows.map(({ process }) => `process ${process}`.length)) + 2
  const lines = rows.map(({ process, bars: ofProcess }) => {
    let line = `process ${process}`.padEnd(margin)
    for (const bar of ofProcess)
      line = line.padEnd(margin + columns[bar.from]!) + drawBar(bar, columns, ` ${bar.text} `)
    return line
  })
  return [...lines, drawAxis(events, columns, margin)]
}

/** Draws the timeline with one row per operation, and each label before its bar. */
function drawByOperation(timeline: Timeline, columnsMax: number): Picture {
  const all = timeline.rows
    .flatMap(({ process, bars }) => bars.map((bar) => ({ bar, process })))
    .sort((left, right) => left.bar.from - right.bar.from)
  const textColumns = Math.min(TEXT_COLUMNS_MAX, Math.max(...all.map(({ bar }) => bar.text.length)))
  const processColumns = Math.max(...all.map(({ process }) => `process ${process}`.length))
  const margin = processColumns + textColumns + 4
  // Reserve three columns for the ✗ that marks the offending operation. Each bar needs two of the remaining columns.
  const room = columnsMax - margin - 3
  const shown = all.slice(-Math.max(1, room >> 1))
  const places = [...new Set(shown.flatMap(({ bar }) => [bar.from, bar.to]))].sort(
    (left, right) => left - right,
  )
  const digits = String(timeline.events.at(-1) ?? 0).length
  const gap = Math.max(1, Math.min(digits + 1, Math.floor(room / places.length)))
  const columns: number[] = []
  for (const [i, place] of places.entries()) columns[place] = i * gap
  const lines = shown.map(({ bar, process }) => {
    const text = bar.text.length <= textColumns ? bar.text : `${bar.text.slice(0, textColumns - 1)}…`
    const head = `${`process ${process}`.padEnd(processColumns)}  ${text.padEnd(textColumns)}`
    return head.padEnd(margin + columns[bar.from]!) + drawBar(bar, columns, '')
  })
  const hidden = all.length - shown.length
  const axis = drawAxis(timeline.events, columns, margin)
  const above = hidden === 0 ? [] : [`… ${hidden} earlier ones, not drawn`]
  return { lines: [...above, ...lines, axis], hidden }
}

function drawBar(bar: TimelineBar, columns: readonly number[], label: string): string {
  const [from, line, to] = bar.isBlocked ? ['┣', '━', '┫ ✗'] : ['├', '─', '┤']
  const room = columns[bar.to]! - columns[bar.from]! - 1
  const left = (room - label.length) >> 1
  return `${from}${line.repeat(left)}${label}${line.repeat(room - left - label.length)}${to}`
}

/** Draws the time axis: the number of each event below its column, where there is room for it. */
function drawAxis(
  events: readonly number[],
  columns: readonly (number | undefined)[],
  margin: number,
): string {
  let axis = ''
  for (let place = 0; place < events.length; place++) {
    const column = columns[place]
    if (column === undefined || (axis !== '' && axis.length >= margin + column)) continue
    axis = axis.padEnd(margin + column) + String(events[place])
  }
  return axis
}
