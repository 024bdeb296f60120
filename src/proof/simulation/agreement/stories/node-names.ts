import type { NodeId } from '../../../../foundation/ids.ts'
import type { Words } from '../../../../protocols/story/story.ts'

export interface Cast {
  readonly nodes: readonly NodeId[]
  readonly liars: readonly NodeId[]
}

export const allOthers: Words = { en: 'all others', ko: '나머지 노드' }

/**
 * Formats the nodes `named` for a narration, such as `nodes 2 and 3`. `otherSide` lists the nodes that they exchange
 * messages with. If that is a single node and `named` is all the rest, the result is `all others`.
 */
export function nameNodes(
  named: readonly NodeId[],
  { nodes, liars }: Cast,
  otherSide: readonly NodeId[],
): Words {
  const ids = [...new Set(named)].sort((a, b) => a - b)
  if (ids.length === nodes.length) return { en: 'all nodes', ko: '모든 노드' }
  if (ids.length > 1 && ids.length === nodes.length - 1 && new Set(otherSide).size === 1) {
    return allOthers
  }
  const last = ids.at(-1)
  const en = ids.length === 1 ? `node ${last}` : `nodes ${ids.slice(0, -1).join(', ')} and ${last}`
  const ko = `${ids.join('·')}번 노드`
  if (liars.length === 0 || !ids.every((id) => liars.includes(id))) return { en, ko }
  return { en: `${en} (Byzantine)`, ko: `비잔틴 ${ko}` }
}
