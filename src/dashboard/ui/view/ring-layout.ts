export interface Point {
  readonly x: number
  readonly y: number
}

/** Nodes on a circle, the first one at the top, in the order of their numbers: one that comes or goes moves the others least. */
export function ringLayout(nodes: readonly number[], center: Point, radius: number): Map<number, Point> {
  return new Map(
    nodes.map((node, i) => {
      const angle = (2 * Math.PI * i) / nodes.length - Math.PI / 2
      return [node, { x: center.x + radius * Math.cos(angle), y: center.y + radius * Math.sin(angle) }]
    }),
  )
}

/** The two groups that a line through both points makes, as `dure partition --split` takes them; undefined when it passes all nodes by. */
export function splitByLine(places: ReadonlyMap<number, Point>, from: Point, to: Point): string | undefined {
  const sides: [number[], number[]] = [[], []]
  for (const [node, { x, y }] of places) {
    const side = (to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x)
    sides[side > 0 ? 0 : 1].push(node)
  }
  const [fewer, more] = sides.toSorted((a, b) => a.length - b.length)
  return fewer!.length === 0 ? undefined : `${fewer!.join(',')}|${more!.join(',')}`
}
