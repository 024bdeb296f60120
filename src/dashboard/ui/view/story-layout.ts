import type { StoryStep } from '../../../protocols/story/story.ts'
import type { Point } from './ring-layout.ts'

/** The endpoints of an arrow between two circles. `aside` offsets it, so that opposite arrows run side by side. */
export function arrowBetween(from: Point, to: Point, gap: number, aside: number): readonly [Point, Point] {
  const length = Math.hypot(to.x - from.x, to.y - from.y)
  const [x, y] = [(to.x - from.x) / length, (to.y - from.y) / length]
  const at = ({ x: left, y: top }: Point, along: number): Point => ({
    x: left + along * x - aside * y,
    y: top + along * y + aside * x,
  })
  return [at(from, gap), at(to, -gap)]
}

/** Transaction stages in which a node is still waiting for the decision. */
const undecided: readonly string[] = ['ready', 'pre-committed']

/** Log positions at which nodes have decided different values. A transaction has a single position. */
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
