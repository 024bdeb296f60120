import type { NodeId } from '../../../../foundation/ids.ts'
import type { Story, StoryStep } from '../../../../protocols/story/story.ts'

const COLUMN = 4
const TIME_WIDTH = 6

/**
 * Draws a narrated protocol run as a text diagram, with time running downwards, one column per node and one line per
 * step. Arrows go from sender to receiver, and `×` marks a receiver that a message does not reach.
 *
 * ```
 *     ms  1   2   3
 *      0  ○──▶●──▶●    Node 1 asked all others to prepare and vote.
 * ```
 */
export function drawStory({ steps }: Story): string {
  const nodes = steps[0]!.nodes.map(({ node }) => node)
  const head = `${'ms'.padStart(TIME_WIDTH)}  ${nodes.map((node) => String(node).padEnd(COLUMN)).join('')}`
  const rows = steps.map(
    (step) => `${String(step.atMs).padStart(TIME_WIDTH)}  ${drawLanes(step, nodes)}${step.said.en}`,
  )
  return [head.trimEnd(), ...rows].join('\n')
}

function drawLanes(
  { messages, lost, at, nodes: states, apart }: StoryStep,
  nodes: readonly NodeId[],
): string {
  const lane = (node: NodeId, i: number) => (!states[i]!.isRunning ? '·' : apart.includes(node) ? '┆' : '│')
  const cells = nodes.flatMap((node, i) => [lane(node, i), ' ', ' ', ' '])
  const column = (node: NodeId) => nodes.indexOf(node) * COLUMN
  for (const [from, to] of [...messages, ...lost]) {
    const [a, b] = [column(from), column(to)]
    for (let i = Math.min(a, b) + 1; i < Math.max(a, b); i++) if (i % COLUMN !== 0) cells[i] = '─'
  }
  for (const [, to] of lost) cells[column(to)] = '×'
  for (const [from] of [...messages, ...lost]) cells[column(from)] = '○'
  for (const [from, to] of messages) {
    const [a, b] = [column(from), column(to)]
    cells[b] = '●'
    cells[b > a ? b - 1 : b + 1] = b > a ? '▶' : '◀'
  }
  for (const node of at) cells[column(node)] = states[nodes.indexOf(node)]!.isRunning ? '●' : '✗'
  return cells.join('')
}
