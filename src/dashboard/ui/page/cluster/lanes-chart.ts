import type { VerdictRecord } from '../../../../server/timeline/verdict-rows.ts'
import { palette } from '../../common/page/palette.ts'
import { SANS, type Surface } from '../../common/page/surface.ts'
import { niceStep, type TimeRange } from '../../common/scale.ts'
import { type NodeHistory, type Role, segmentsOf } from '../../view/histories.ts'
import { clockMarks, isLowerBoundAt, type Series, troubledTimes, valueAt } from '../../view/series.ts'
import { timeOfDay } from '../clock.ts'
import { messages } from '../language.tsx'

export interface Lane {
  readonly name: string
  /** A shorter label for narrow screens. */
  readonly short: string
  readonly series: Series
  /** The failed portion of the series, drawn on top of it. */
  readonly wrong?: Series
  readonly color: 'ok' | 'wrong' | 'unknown' | 'fault'
  readonly format: (value: number) => string
  /** How long the chart keeps showing a sample's value when no newer sample follows. */
  readonly holdMs: number
  /** Show the lane even if all its values are zero. */
  readonly isAlways?: boolean
}

export interface ShownLanes {
  readonly range: TimeRange
  readonly histories: readonly NodeHistory[]
  readonly verdicts: readonly VerdictRecord[]
  readonly lanes: readonly Lane[]
  /** The time whose values are displayed. */
  readonly at: number
  readonly isLive: boolean
}

const AXIS = 24
const TOP = 10
const NODE_HEIGHT = 19
const BAR_HEIGHT = 11
const LANE_HEIGHT = 42
const LANE_GAP = 20

/** Draws everything on one time axis: the role of each node, then a lane for each metric. */
export function drawLanes(
  surface: Surface,
  { range, histories, verdicts, lanes, at, isLive }: ShownLanes,
): void {
  const rows = histories.length + (verdicts.length > 0 ? 1 : 0)
  const nodesBottom = TOP + NODE_HEIGHT * rows
  const height = nodesBottom + lanes.length * (LANE_HEIGHT + LANE_GAP) + AXIS + 4
  const context = surface.begin(height)
  const marks = clockMarks(range.from, range.to, (surface.right - surface.left) / 90)
  surface.timeAxis(
    height - 8,
    TOP - 4,
    height - AXIS,
    marks.map((time) => ({ time, label: timeOfDay(time) })),
  )
  surface.faultBands(troubledTimes(histories, range.from, range.to), TOP - 4, height - AXIS)
  for (const [i, history] of histories.entries()) drawNode(surface, history, TOP + i * NODE_HEIGHT, range)
  if (verdicts.length > 0) drawVerdicts(surface, verdicts, TOP + histories.length * NODE_HEIGHT)
  for (const [i, lane] of lanes.entries()) {
    const top = nodesBottom + LANE_GAP + i * (LANE_HEIGHT + LANE_GAP)
    drawLane(surface, context, lane, { top, range, at: isLive ? range.to : at })
  }
}

const styles: Readonly<
  Record<Role, { readonly color: 'good' | 'unknown' | 'fault'; readonly strength: number }>
> = {
  leader: { color: 'good', strength: 1 },
  follower: { color: 'good', strength: 0.25 },
  candidate: { color: 'unknown', strength: 1 },
  alone: { color: 'unknown', strength: 0.55 },
  superseded: { color: 'unknown', strength: 0.55 },
  starting: { color: 'fault', strength: 0.4 },
  paused: { color: 'fault', strength: 0.4 },
  dead: { color: 'fault', strength: 0.4 },
  silent: { color: 'fault', strength: 0.4 },
}

/** The node roles whose bars on the timeline are drawn without a text label. */
const usual: readonly Role[] = ['follower', 'candidate', 'starting']

function drawNode(surface: Surface, history: NodeHistory, top: number, range: TimeRange): void {
  const { context } = surface
  context.font = `12px ${SANS}`
  context.fillStyle = palette().soft
  context.fillText(
    surface.width < 640 ? `${history.node}` : messages.value.lanes.node(history.node),
    14,
    top + 10,
  )
  context.save()
  surface.clipToTime(context)
  context.font = `600 10px ${SANS}`
  for (const { begin, end, role, term } of segmentsOf(history, range.from, range.to)) {
    const { color, strength } = styles[role]
    const x = surface.xOf(begin)
    const width = Math.max(1.5, surface.xOf(end) - x - 0.5)
    const isAway = color === 'fault'
    context.fillStyle = palette()[color]
    context.globalAlpha = strength
    // A node that is down is drawn as a thin line, so that it is recognizable without color.
    context.fillRect(x, isAway ? top + BAR_HEIGHT / 2 - 1 : top, width, isAway ? 2 : BAR_HEIGHT)
    context.globalAlpha = 1
    const { lanes, nodes } = messages.value
    const text = role === 'leader' ? lanes.leads(term ?? 0) : nodes.roles[role]
    if (usual.includes(role) || context.measureText(text).width + 10 > width) continue
    if (isAway) {
      context.fillStyle = palette().surface
      context.fillRect(x + 2, top, context.measureText(text).width + 8, BAR_HEIGHT)
    }
    context.fillStyle = role === 'leader' ? palette().surface : palette().ink
    context.fillText(text, x + 5, top + 9)
  }
  context.restore()
}

const verdictColors = { good: 'good', bad: 'wrong', unknown: 'unknown' } as const

/** Draws the periods of tests and injected faults, with their verdicts. */
function drawVerdicts(surface: Surface, verdicts: readonly VerdictRecord[], top: number): void {
  const { context } = surface
  const { tests, verdicts: names } = messages.value.lanes
  context.font = `12px ${SANS}`
  context.fillStyle = palette().soft
  context.fillText(surface.width < 640 ? tests.short : tests.name, 14, top + 10)
  context.save()
  surface.clipToTime(context)
  context.font = `600 10px ${SANS}`
  // The x coordinate of the next bar to the right. Bars are drawn newest first, so that a label can be omitted if it
  // would overlap that bar.
  let next = surface.right
  for (const { fromMs, toMs, what, verdict } of verdicts) {
    const x = surface.xOf(fromMs)
    const end = Math.max(x + 3, surface.xOf(toMs))
    // Skip a bar only if it ends before the visible range. A long test can start before the range and still be visible.
    if (end < surface.left) continue
    context.fillStyle = palette()[verdictColors[verdict]]
    context.fillRect(x, top, end - x, BAR_HEIGHT)
    const text = `${what}: ${names[verdict]}`
    const { width } = context.measureText(text)
    const isInside = width + 10 < end - x
    if (isInside) context.fillStyle = palette().surface
    if (isInside || end + width + 10 < next) context.fillText(text, isInside ? x + 5 : end + 5, top + 9)
    next = x
  }
  context.restore()
}

interface LaneBounds {
  readonly top: number
  readonly range: TimeRange
  readonly at: number
}

function drawLane(
  surface: Surface,
  context: CanvasRenderingContext2D,
  lane: Lane,
  { top, range, at }: LaneBounds,
): void {
  const { series, wrong, holdMs, format } = lane
  const bottom = top + LANE_HEIGHT
  const first = Math.max(0, series.at.findIndex((ms) => ms >= range.from) - 1)
  const end = series.at.findLastIndex((ms) => ms <= range.to) + 1
  const most = niceStep(Math.max(1, ...series.values.slice(first, end)))
  const now = valueAt(series, at, holdMs)
  context.fillStyle = palette().soft
  context.font = `12px ${SANS}`
  context.fillText(surface.width < 640 ? lane.short : lane.name, 14, top + 12)
  context.fillStyle = palette().ink
  context.font = `600 15px ${SANS}`
  context.fillText(
    now === undefined ? '–' : `${format(now)}${isLowerBoundAt(series, at) ? '+' : ''}`,
    14,
    top + 32,
  )
  context.fillStyle = palette()['strong-line']
  context.fillRect(surface.left, bottom, surface.right - surface.left, 1)
  context.save()
  surface.clipToTime(context)
  const area = { top, bottom, most, first, holdMs }
  drawArea(surface, context, series, palette()[lane.color], area)
  if (wrong !== undefined) {
    drawArea(surface, context, withoutZeros(wrong), palette().wrong, { ...area, first: 0, holdMs: 1_000 })
  }
  context.restore()
  drawScale(surface, top, format(most))
}

/** Marks the top of a lane with a dotted line and its value. Every lane starts at zero. */
function drawScale({ context, left, right }: Surface, top: number, label: string): void {
  context.save()
  context.strokeStyle = palette()['strong-line']
  context.lineWidth = 1
  context.setLineDash([2, 3])
  context.beginPath()
  context.moveTo(left, top - 0.5)
  context.lineTo(right, top - 0.5)
  context.stroke()
  context.fillStyle = palette().soft
  context.font = `10px ${SANS}`
  context.fillText(label, left + 4, top - 4)
  context.restore()
}

/** Drops zeros, so that failures show only where they occurred and not as a line along the baseline. */
function withoutZeros({ at, values }: Series): Series {
  const places = values.flatMap((value, i) => (value > 0 ? [i] : []))
  return { at: places.map((i) => at[i]!), values: places.map((i) => values[i]!) }
}

interface Area {
  readonly top: number
  readonly bottom: number
  readonly most: number
  readonly first: number
  readonly holdMs: number
}

/** Draws a filled step chart, with gaps where there is no data. */
function drawArea(
  surface: Surface,
  context: CanvasRenderingContext2D,
  { at, values }: Series,
  color: string,
  { top, bottom, most, first, holdMs }: Area,
): void {
  const line = new Path2D()
  const ground = new Path2D()
  let end = Number.NEGATIVE_INFINITY
  for (let i = first; i < at.length; i++) {
    const x = surface.xOf(at[i]!)
    const y = Math.min(bottom - 0.75, bottom - (values[i]! / most) * (bottom - top))
    if (at[i]! > end) {
      if (i > first) ground.lineTo(surface.xOf(end), bottom)
      line.moveTo(x, y)
      ground.moveTo(x, bottom)
    }
    end = Math.min(at[i + 1] ?? Number.POSITIVE_INFINITY, at[i]! + holdMs)
    for (const path of [line, ground]) {
      path.lineTo(x, y)
      path.lineTo(surface.xOf(end), y)
    }
  }
  ground.lineTo(surface.xOf(end), bottom)
  context.fillStyle = color
  context.strokeStyle = color
  context.lineWidth = 1.5
  context.globalAlpha = 0.2
  context.fill(ground)
  context.globalAlpha = 1
  context.stroke(line)
}

/** Draws the lines of the selected time and of the pointer. */
export function drawCursor(surface: Surface, chosen: number | undefined, pointed: number | undefined): void {
  const context = surface.beginAbove()
  const bottom = surface.height - AXIS
  for (const [ms, color, width] of [
    [pointed, palette().soft, 1],
    [chosen, palette().accent, 2],
  ] as const) {
    if (ms === undefined) continue
    const x = Math.round(surface.xOf(ms))
    if (x < surface.left || x > surface.right) continue
    context.fillStyle = color
    context.fillRect(x - width / 2, 0, width, bottom)
    const text = timeOfDay(ms)
    context.font = `600 11px ${SANS}`
    const half = context.measureText(text).width / 2 + 6
    const middle = Math.min(surface.right - half, Math.max(surface.left + half, x))
    context.fillRect(middle - half, bottom + 1, 2 * half, 18)
    context.fillStyle = palette().surface
    context.textAlign = 'center'
    context.fillText(text, middle, bottom + 14)
    context.textAlign = 'left'
  }
}
