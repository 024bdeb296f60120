import type { VNode } from 'preact'
import { arrowBetween } from '../../../../src/dashboard/ui/view/story-layout.ts'
import type { NodeId } from '../../../../src/foundation/ids.ts'
import { ELECTION_MS_MAX } from '../../../../src/proof/simulation/agreement/raft-nodes.ts'
import type { Route } from '../../../../src/proof/simulation/agreement/stories/traffic.ts'
import type { Flight, Frame } from './record-run.ts'
import type { Labels } from './text.ts'

const RING = { x: 124, y: 84 } as const
const NODE_RADIUS = 18
const TIMER_RADIUS = NODE_RADIUS + 4
/** How far each side of a network partition moves outwards. */
const PARTITION_GAP = 16

interface Point {
  readonly x: number
  readonly y: number
}

/** Places the nodes on a ring. In a network partition, the ring turns so that a vertical line separates the sides. */
function layOut({ nodes, apart }: Frame): { points: Map<NodeId, Point>; dividerX: number } {
  const order = [...apart, ...nodes.map(({ node }) => node).filter((node) => !apart.includes(node))]
  const turn = (2 * Math.PI) / order.length
  const isSplit = apart.length > 0
  // Four nodes form a square, so that no arrow crosses a label.
  const top = -Math.PI / 2 - (order.length % 2 === 0 ? turn / 2 : 0)
  const first = isSplit ? Math.PI - (turn * (apart.length - 1)) / 2 : top
  const points = order.map((_, i) => ({
    x: RING.x * Math.cos(first + i * turn) + (isSplit ? PARTITION_GAP : 0) * (i < apart.length ? -1 : 1),
    y: RING.y * Math.sin(first + i * turn),
  }))
  return {
    points: new Map(order.map((node, i) => [node, points[i]!])),
    dividerX: (points[0]!.x + points.at(-1)!.x) / 2,
  }
}

const translate = ({ x, y }: Point): string => `translate(${x}px, ${y}px)`

interface NetworkProps {
  readonly frame: Frame
  readonly step: number
  readonly labels: Labels
  readonly selected: NodeId
  readonly inspected: Flight | undefined
  onSelect(node: NodeId): void
  onInspect(id: number): void
}

/** Pointing at a node or a message is a shortcut. The log table and the inspector do the same by keyboard. */
export function Network({
  frame,
  step,
  labels,
  selected,
  inspected,
  onSelect,
  onInspect,
}: NetworkProps): VNode {
  const isTold = (id: number): boolean => frame.sent.some((envelope) => envelope.id === id)
  const hasTimers = frame.nodes.some(({ timeoutInMs }) => timeoutInMs !== undefined)
  const { points, dividerX } = layOut(frame)
  const along = ([from, to]: Route, progress: number): Point => {
    const [start, end] = arrowBetween(points.get(from)!, points.get(to)!, NODE_RADIUS + 9, 4)
    return { x: start.x + (end.x - start.x) * progress, y: start.y + (end.y - start.y) * progress }
  }
  const line = (route: Route, progress: number): string =>
    `M${[along(route, 0), along(route, progress)].map(({ x, y }) => `${x} ${y}`).join('L')}`
  /** A lost message ends at the partition, or just before a crashed node. */
  const lostAt = (route: Route): number => {
    const [start, end] = [along(route, 0).x, along(route, 1).x]
    return start < dividerX !== end < dividerX && frame.apart.length > 0
      ? (dividerX - start) / (end - start)
      : 0.9
  }

  return (
    <div class="pg-network">
      <svg viewBox="-180 -128 360 252" role="img" aria-label={labels.network(frame.inFlight.length)}>
        {['pg-arrow', 'pg-sent'].map((id) => (
          <marker
            key={id}
            id={id}
            viewBox="0 0 8 8"
            refX={7}
            refY={4}
            markerWidth={5}
            markerHeight={5}
            orient="auto"
          >
            <path d="M0 0L8 4L0 8z" />
          </marker>
        ))}
        {frame.apart.length > 0 && <path class="pg-divider" d={`M${dividerX} -112V108`} />}
        {/* A new key restarts the animations. */}
        <g key={step}>
          {frame.lost.map(({ route }, i) => (
            <g key={`lost ${i}`} class="pg-lost">
              <path d={line(route, lostAt(route))} stroke-dasharray="3 4" />
              <path
                d="M-4 -4L4 4M4 -4L-4 4"
                stroke-width={2}
                style={{ transform: translate(along(route, lostAt(route))) }}
              />
            </g>
          ))}
          {frame.delivered.map((route, i) => (
            <path
              key={`delivered ${i}`}
              class="pg-delivered"
              d={line(route, 1)}
              marker-end="url(#pg-arrow)"
            />
          ))}
          {frame.inFlight.map(({ id, route }) => (
            <path
              key={`route ${id}`}
              class={`pg-route ${isTold(id) ? 'told' : ''}`}
              d={line(route, 1)}
              marker-end={isTold(id) ? 'url(#pg-sent)' : undefined}
            />
          ))}
          {frame.inFlight.map(({ id, route, progress }) => (
            <g
              key={`message ${id}`}
              class={`pg-message ${isTold(id) ? 'told' : ''} ${id === inspected?.id ? 'inspected' : ''}`}
              style={{
                '--from': translate(along(route, 0)),
                transform: translate(along(route, 0.4 + 0.5 * progress)),
              }}
              onPointerUp={() => onInspect(id)}
            >
              <circle class="pg-target" r={11} />
              <circle r={4.5} />
            </g>
          ))}
        </g>
        {frame.nodes.map(({ node, role, timeoutInMs }) => (
          <g
            key={`node ${node}`}
            class={`pg-node ${role}`}
            style={{ transform: translate(points.get(node)!) }}
            onPointerUp={() => onSelect(node)}
          >
            {node === selected && (
              <rect class="pg-selection" x={-26} y={-26} width={52} height={52} rx={10} />
            )}
            {frame.at.includes(node) && <circle class="pg-halo" r={NODE_RADIUS + 9} />}
            {timeoutInMs !== undefined && (
              <circle
                class="pg-timer"
                r={TIMER_RADIUS}
                pathLength={ELECTION_MS_MAX}
                style={{ strokeDasharray: `${timeoutInMs} ${ELECTION_MS_MAX}` }}
              />
            )}
            <circle class="pg-disc" r={NODE_RADIUS} />
            <text class="pg-number">{node}</text>
            {!['running', 'follower', 'participant'].includes(role) && (
              <text class="pg-role" y={points.get(node)!.y < 1 ? -34 : 35}>
                {labels.roles[role]}
              </text>
            )}
          </g>
        ))}
      </svg>
      <div class="pg-legend figure-note" aria-hidden="true">
        <span>
          <b class="in-flight">●</b> {labels.inFlight}
        </span>
        <span>
          <b>→</b> {labels.delivered}
        </span>
        <span>
          <b class="lost">×</b> {labels.lost}
        </span>
        {hasTimers && (
          <span>
            <i class="timer" /> {labels.timer}
          </span>
        )}
      </div>
    </div>
  )
}
