export interface Point {
  readonly x: number
  readonly y: number
}

/** Places nodes on a circle in id order, starting at the top, so that adding or removing one moves the others least. */
export function ringLayout(nodes: readonly number[], center: Point, radius: number): Map<number, Point> {
  return new Map(
    nodes.map((node, i) => {
      const angle = (2 * Math.PI * i) / nodes.length - Math.PI / 2
      return [node, { x: center.x + radius * Math.cos(angle), y: center.y + radius * Math.sin(angle) }]
    }),
  )
}

/**
 * The two groups into which a line through both points divides the nodes, in the format of `dure partition --split`.
 * Undefined if all nodes are on one side.
 */
export function splitByLine(places: ReadonlyMap<number, Point>, from: Point, to: Point): string | undefined {
  const sides: [number[], number[]] = [[], []]
  for (const [node, { x, y }] of places) {
    const side = (to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x)
    sides[side > 0 ? 0 : 1].push(node)
  }
  const [fewer, more] = sides.toSorted((a, b) => a.length - b.length)
  return fewer!.length === 0 ? undefined : `${fewer!.join(',')}|${more!.join(',')}`
}
