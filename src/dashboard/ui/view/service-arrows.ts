import type { GridPosition } from './service-layout.ts'

export const [BOX_WIDTH, BOX_HEIGHT, COLUMN, ROW] = [150, 40, 320, 66]
const LANE = 26

export interface ArrowShape {
  /** The SVG path, including the arrowhead. */
  readonly path: string
  /** The center of its label. */
  readonly label: { readonly x: number; readonly y: number }
}

interface Way {
  readonly from: GridPosition
  readonly to: GridPosition
}

/**
 * Computes the arrows of the service graph. An arrow to the next column is drawn directly. Any other would cross
 * service boxes, so it is routed along its own horizontal track below all rows.
 */
export function arrowsOf(ways: readonly Way[]): {
  readonly shapes: readonly ArrowShape[]
  readonly height: number
} {
  let height = Math.max(...ways.flatMap(({ from, to }) => [from.row, to.row])) * ROW + BOX_HEIGHT
  const shapes = ways.map((way) =>
    way.to.column === way.from.column + 1 ? direct(way) : detour(way, (height += LANE)),
  )
  return { shapes, height }
}

const left = ({ column }: GridPosition): number => column * COLUMN
const right = (place: GridPosition): number => left(place) + BOX_WIDTH
const head = (direction: number): string => `m${-6 * direction} -4l${6 * direction} 4l${-6 * direction} 4`

function direct({ from, to }: Way): ArrowShape {
  const [y1, y2] = [from.row * ROW + 13, to.row * ROW + 13]
  const x = (right(from) + left(to)) / 2
  return {
    path: `M${right(from)} ${y1}C${x} ${y1} ${x} ${y2} ${left(to)} ${y2}${head(1)}`,
    // Put the label closer to the arrowhead than the middle, so that the labels of two crossing arrows do not overlap.
    label: { x, y: y1 + 0.62 * (y2 - y1) - 6 },
  }
}

function detour({ from, to }: Way, laneY: number): ArrowShape {
  const [x1, x2, aside, down] =
    to.column < from.column ? [left(from), right(to), -14, 34] : [right(from), left(to), 28, 24]
  const [y1, y2] = [from.row * ROW + down, to.row * ROW + down]
  return {
    path: `M${x1} ${y1}h${aside}V${laneY}H${x2 - aside}V${y2}H${x2}${head(Math.sign(aside))}`,
    label: { x: x2 - 85 * Math.sign(aside), y: laneY - 6 },
  }
}
