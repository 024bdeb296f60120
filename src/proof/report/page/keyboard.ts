import type { Run } from './run.ts'
import type { View } from './view.ts'

/** Keyboard control of the timeline: move between operations and rows, and zoom. */
export function listenToKeys(
  canvas: HTMLCanvasElement,
  { run, view, reveal, bringIntoView }: KeyboardOptions,
): void {
  canvas.addEventListener('keydown', (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return
    const act = actions[event.key]
    if (act === undefined) return
    event.preventDefault()
    act()
  })

  const go = (row: number): void => {
    if (row < 0) return
    view.select(row)
    bringIntoView(row)
  }
  const actions: Readonly<Record<string, (() => void) | undefined>> = {
    ArrowRight: () => go(neighbour(run, view, 1)),
    ArrowLeft: () => go(neighbour(run, view, -1)),
    ArrowDown: () => go(inLane(run, view, 1)),
    ArrowUp: () => go(inLane(run, view, -1)),
    '+': () => view.zoom(0.5, centerOf(run, view)),
    '=': () => view.zoom(0.5, centerOf(run, view)),
    '-': () => view.zoom(2, centerOf(run, view)),
    '0': () => view.show(view.whole),
    Enter: () => {
      if (view.selected >= 0) reveal(view.selected)
    },
    Escape: () => view.select(-1),
  }
}

export interface KeyboardOptions {
  readonly run: Run
  readonly view: View
  /** Reveals the operation in the table. */
  readonly reveal: (row: number) => void
  readonly bringIntoView: (row: number) => void
}

function laneOf({ lanes, columns }: Run, row: number): number {
  return lanes.laneOf[columns.process[row]!]!
}

/**
 * Returns the operation `step` positions from the selected one in its timeline lane, or -1 if there is none. If nothing
 * is selected, returns the first visible operation of the first lane.
 */
function neighbour(run: Run, view: View, step: number): number {
  if (view.selected < 0) return nearest(run, run.lanes.rows[0], view.range.from)
  const rows = run.lanes.rows[laneOf(run, view.selected)]!
  return rows[rows.indexOf(view.selected) + step] ?? -1
}

function inLane(run: Run, view: View, step: number): number {
  if (view.selected < 0) return nearest(run, run.lanes.rows[0], view.range.from)
  const lane = run.lanes.rows[laneOf(run, view.selected) + step]
  return nearest(run, lane, run.columns.from[view.selected]!)
}

/**
 * Among the operations `rows` of one timeline lane, returns the first that is in flight at `time` or starts later;
 * otherwise the last one.
 */
function nearest({ columns }: Run, rows: Int32Array | undefined, time: number): number {
  if (rows === undefined) return -1
  return rows.find((row) => columns.to[row]! >= time) ?? rows.at(-1) ?? -1
}

function centerOf({ columns }: Run, { selected, range }: View): number {
  return selected < 0 ? (range.from + range.to) / 2 : columns.from[selected]!
}
