import type { JSX } from 'preact'
import { clockwise, type DrawnPoint, type Lookup } from './ring-view.ts'

const WALK_RADIUS = 92
const RING_RADIUS = 112
const LABEL_RADIUS = 143
const LABEL_SIZE = 11
/** The distance between the centres of two labels that almost touch. */
const LABEL_TURNS = 0.028
/** With more points, only those of the key's replicas have labels. */
const LABELS_MAX = 18
/** With more points, their marks would hide the arcs. */
const MARKS_MAX = 60
/** A shorter walk has no room for its arrowhead. */
const ARROW_TURNS_MIN = 0.03

export const colourOf = (node: number): { color: string } => ({ color: `var(--figure-${node})` })

interface CircleProps {
  readonly points: readonly DrawnPoint[]
  readonly lookup: Lookup
}

/** The points of a ring, the arc that ends at each, and the walk from a key to its replicas. */
export function Circle({ points, lookup }: CircleProps): JSX.Element {
  const labelled =
    points.length <= LABELS_MAX ? points : points.filter((point) => lookup.replicas.includes(point))
  return (
    <svg viewBox="-156 -156 312 312" aria-hidden="true">
      {points.map(({ node, turns }, index) => (
        <path
          key={turns}
          class="ring-arc"
          style={colourOf(node)}
          d={arc(points.at(index - 1)!.turns, turns, RING_RADIUS)}
        />
      ))}
      {spreadLabels(labelled).map(({ point, turns }) => (
        <g
          key={point.turns}
          class="ring-label"
          style={colourOf(point.node)}
          data-replica={lookup.replicas.includes(point)}
        >
          <path d={`M${pair(point.turns, RING_RADIUS)} L${pair(turns, LABEL_RADIUS - LABEL_SIZE)}`} />
          <Dot turns={turns} radius={LABEL_RADIUS} size={LABEL_SIZE} />
          <text {...pointAt(turns, LABEL_RADIUS)}>{point.node}</text>
        </g>
      ))}
      {points.length <= MARKS_MAX &&
        points.map(({ node, turns }) => (
          <g key={turns} class="ring-point" style={colourOf(node)}>
            <Dot turns={turns} radius={RING_RADIUS} size={points.length <= LABELS_MAX ? 8 : 6} />
          </g>
        ))}
      <Walk lookup={lookup} />
    </svg>
  )
}

/** A solid line leads from the key to its owner, and a dotted one on to its other replicas. */
function Walk({ lookup: { turns, replicas } }: { readonly lookup: Lookup }): JSX.Element {
  return (
    <g class="ring-walk">
      {replicas.map((replica, index) => {
        const from = replicas[index - 1]?.turns ?? turns
        return (
          <g key={replica.turns} data-owner={index === 0}>
            <path d={arc(from, replica.turns, WALK_RADIUS)} />
            {clockwise(from, replica.turns) >= ARROW_TURNS_MIN && (
              <polygon points="0,0 -10,-4 -10,5" transform={upright(replica.turns, WALK_RADIUS)} />
            )}
          </g>
        )
      })}
      <g transform={upright(turns, WALK_RADIUS)}>
        <line y2={WALK_RADIUS - RING_RADIUS - 6} />
        <polygon points="0,-7 7,0 0,7 -7,0" />
      </g>
    </g>
  )
}

function Dot({ turns, radius, size }: Record<'turns' | 'radius' | 'size', number>): JSX.Element {
  const { x, y } = pointAt(turns, radius)
  return <circle cx={x} cy={y} r={size} />
}

/** Moves labels clockwise until they do not overlap. It starts after the widest gap, which has room for the last ones. */
function spreadLabels(points: readonly DrawnPoint[]): { point: DrawnPoint; turns: number }[] {
  const gaps = points.map(({ turns }, index) => clockwise(points.at(index - 1)!.turns, turns))
  const first = gaps.indexOf(Math.max(...gaps))
  let turns = Number.NEGATIVE_INFINITY
  return [...points.slice(first), ...points.slice(0, first)].map((point) => {
    const hasPassedTop = point.turns < points[first]!.turns
    turns = Math.max(point.turns + (hasPassedTop ? 1 : 0), turns + LABEL_TURNS)
    return { point, turns }
  })
}

function pointAt(turns: number, radius: number): { x: number; y: number } {
  return { x: radius * Math.sin(2 * Math.PI * turns), y: -radius * Math.cos(2 * Math.PI * turns) }
}

function pair(turns: number, radius: number): string {
  const { x, y } = pointAt(turns, radius)
  return `${x},${y}`
}

function arc(from: number, to: number, radius: number): string {
  const isLarge = clockwise(from, to) > 0.5
  return `M${pair(from, radius)} A${radius},${radius} 0 ${isLarge ? 1 : 0} 1 ${pair(to, radius)}`
}

/** Moves a shape onto a circle, with its x axis pointing clockwise. */
const upright = (turns: number, radius: number): string => `rotate(${360 * turns}) translate(0 ${-radius})`
