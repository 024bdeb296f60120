import { Graph, layout } from '@dagrejs/dagre'

export const BOX_HEIGHT = 44
const BOX_WIDTH_MIN = 96
const CHARACTER_WIDTH = 8.5
const NAME_CHARACTERS_MAX = 20
const HEAD_LENGTH = 10
const LOOP_HEIGHT = 24
/** The same for all labels, so that the layout does not move when their numbers change. */
const LABEL = { width: 64, height: 16 } as const

interface Point {
  readonly x: number
  readonly y: number
}

export interface Connection {
  readonly from: string
  readonly to: string
}

export interface ServiceBox extends Point {
  readonly name: string
  /** The name, shortened to fit. */
  readonly text: string
  readonly width: number
}

export interface ServiceArrow extends Connection {
  /** An SVG path from the caller's box to the callee's. */
  readonly path: string
  readonly label: Point
}

/** Boxes and labels are positioned by their centers. */
export interface ServiceLayout {
  readonly width: number
  readonly height: number
  readonly boxes: readonly ServiceBox[]
  readonly arrows: readonly ServiceArrow[]
}

export const connectionKey = ({ from, to }: Connection): string => `${from}\0${to}`

/** Lays out the service graph with callers left of their callees. The order of `connections` does not matter. */
export function layOutServices(connections: readonly Connection[]): ServiceLayout {
  const sorted = connections.toSorted((left, right) => (connectionKey(left) < connectionKey(right) ? -1 : 1))
  const between = sorted.filter(({ from, to }) => from !== to)
  const loops = sorted.filter(({ from, to }) => from === to)
  // Dagre breaks cycles in a search from its first nodes, so these are the services that no other calls.
  const entries = between.map(({ from }) => from).filter((name) => !between.some(({ to }) => to === name))
  const names = [...new Set([...entries, ...sorted.flatMap(({ from, to }) => [from, to])])]
  // With one width for all boxes, an arrow that bends only between the columns cannot cross a box.
  const width = Math.max(
    BOX_WIDTH_MIN,
    ...names.map((name) => CHARACTER_WIDTH * (shortened(name).length + 2)),
  )
  // Dagre uses ids as property names, which a service called `constructor` would break.
  const idOf = (name: string): string => `s${names.indexOf(name)}`
  const graph = new Graph()
  // Many arrows need wider gaps between the columns, or their curves would merge.
  const ranksep = Math.max(84, Math.min(200, 5 * between.length))
  graph.setGraph({ rankdir: 'LR', nodesep: 16, edgesep: 12, ranksep, marginx: 16, marginy: 8 })
  for (const name of names) {
    // Dagre does not join a self-call to its box, so it only reserves the space for one.
    const padding = loops.some(({ from }) => from === name) ? 2 * (LOOP_HEIGHT + LABEL.height) : 0
    graph.setNode(idOf(name), { width, height: BOX_HEIGHT + padding })
  }
  for (const { from, to } of between) graph.setEdge(idOf(from), idOf(to), { ...LABEL, labelpos: 'c' })
  layout(graph)
  const boxes = names.map((name) => {
    const { x, y } = graph.node(idOf(name))
    return { name, text: shortened(name), x, y, width }
  })
  const boxOf = (name: string): ServiceBox => boxes[names.indexOf(name)]!
  const routes = between.map(({ from, to }): Route => {
    const { x, y, points } = graph.edge(idOf(from), idOf(to))
    return { from: boxOf(from), to: boxOf(to), label: { x, y }, via: points.slice(1, -1) }
  })
  return {
    width: graph.graph().width,
    height: graph.graph().height,
    boxes,
    arrows: [
      ...routes.map((route) => ({
        from: route.from.name,
        to: route.to.name,
        label: route.label,
        path: pathOf(route, routes),
      })),
      ...loops.map(({ from }) => loopOf(boxOf(from))),
    ],
  }
}

const shortened = (name: string): string =>
  name.length > NAME_CHARACTERS_MAX ? `${name.slice(0, NAME_CHARACTERS_MAX - 1)}…` : name

interface Route {
  readonly from: ServiceBox
  readonly to: ServiceBox
  readonly label: Point
  /** A point in each column that the arrow passes. Columns of labels alternate with columns of boxes. */
  readonly via: readonly Point[]
}

/** An arrow is horizontal within a column, and curves from one column to the next. */
function pathOf(route: Route, all: readonly Route[]): string {
  const direction = Math.sign(route.to.x - route.from.x)
  const runs = [
    { ...portOf(route, route.from, all), width: 0 },
    ...route.via.map((point, at) => ({ ...point, width: at % 2 === 0 ? LABEL.width : route.from.width })),
    { ...portOf(route, route.to, all), width: 0 },
  ]
  let x = runs[0]!.x
  let path = `M${x} ${runs[0]!.y}`
  for (const [at, run] of runs.slice(1).entries()) {
    const start = run.x - (direction * (run.width || 2 * HEAD_LENGTH)) / 2
    const middle = (x + start) / 2
    x = run.x + (direction * run.width) / 2
    path += `C${middle} ${runs[at]!.y} ${middle} ${run.y} ${start} ${run.y}L${x} ${run.y}`
  }
  return path
}

/** Where an arrow meets a box. The arrows of one side are spread over it, in the order in which they do not cross. */
function portOf(route: Route, box: ServiceBox, all: readonly Route[]): Point {
  const nearest = ({ from, via }: Route): Point => via.at(from === box ? 0 : -1)!
  const side = (each: Route): number => Math.sign(nearest(each).x - box.x)
  const sharing = all
    .filter((each) => (each.from === box || each.to === box) && side(each) === side(route))
    .sort((left, right) => nearest(left).y - nearest(right).y)
  const share = (sharing.indexOf(route) + 1) / (sharing.length + 1) - 0.5
  return { x: box.x + (side(route) * box.width) / 2, y: box.y + share * BOX_HEIGHT }
}

function loopOf({ name, x, y }: ServiceBox): ServiceArrow {
  const edge = y - BOX_HEIGHT / 2
  const top = edge - LOOP_HEIGHT
  const path = `M${x + 16} ${edge}C${x + 16} ${top - 8} ${x - 16} ${top - 8} ${x - 16} ${edge - HEAD_LENGTH}L${x - 16} ${edge}`
  return { from: name, to: name, path, label: { x, y: top - LABEL.height / 2 - 4 } }
}
