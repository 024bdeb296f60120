import type { StoryStep } from '../../../protocols/story/story.ts'
import type { Point } from './ring-layout.ts'

/**
 * Returns the endpoints of an arrow between two nodes, each `gap` away from its node's center. `aside` shifts the arrow
 * sideways, so that arrows in opposite directions do not overlap.
 */
export function arrowBetween(from: Point, to: Point, gap: number, aside: number): readonly [Point, Point] {
  const length = Math.hypot(to.x - from.x, to.y - from.y)
  const [x, y] = [(to.x - from.x) / length, (to.y - from.y) / length]
  const at = ({ x: left, y: top }: Point, along: number): Point => ({
    x: left + along * x - aside * y,
    y: top + along * y + aside * x,
  })
  return [at(from, gap), at(to, -gap)]
}

/** The stages of a commit protocol in which a node does not know yet whether the transaction commits or aborts. */
const undecided: readonly string[] = ['ready', 'pre-committed']

/**
 * Returns the log positions at which two nodes have decided different values in this step of a protocol walkthrough. A
 * walkthrough of a commit protocol has only one position, which holds the transaction's outcome.
 */
export function disputedLogPositions({ nodes }: StoryStep): ReadonlySet<number> {
  const disputed = new Set<number>()
  const seen: string[] = []
  for (const { has } of nodes) {
    for (const [place, value] of has.entries()) {
      if (undecided.includes(value)) continue
      seen[place] ??= value
      if (seen[place] !== value) disputed.add(place)
    }
  }
  return disputed
}
