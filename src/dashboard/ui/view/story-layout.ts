import type { StoryStep } from '../../../protocols/story/story.ts'
import type { Point } from './ring-layout.ts'

/** An arrow between two circles. Two that go opposite ways lie side by side. */
export function arrowBetween(from: Point, to: Point, gap: number, aside: number): readonly [Point, Point] {
  const length = Math.hypot(to.x - from.x, to.y - from.y)
  const [x, y] = [(to.x - from.x) / length, (to.y - from.y) / length]
  const at = ({ x: left, y: top }: Point, along: number): Point => ({
    x: left + along * x - aside * y,
    y: top + along * y + aside * x,
  })
  return [at(from, gap), at(to, -gap)]
}

/** With these a node waits for the decision. */
const undecided: readonly string[] = ['ready', 'pre-committed']

/** Places of the log at which nodes have decided differently; a transaction has one place. */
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
