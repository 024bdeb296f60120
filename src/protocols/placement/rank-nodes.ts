import type { NodeId } from '../../foundation/ids.ts'
import { hashText, mix } from './hash.ts'
import { slotOf } from './placement.ts'

/**
 * Orders nodes for one name by rendezvous hashing, without computing the other slots of a ring. A ring also bounds each
 * node's load, so its order can differ. Use this only for a choice that is stored.
 */
export function rankNodes(name: string, nodes: readonly NodeId[]): NodeId[] {
  const slotHash = mix(slotOf(name) + 1)
  const scoreOf = (node: NodeId): number => mix(slotHash ^ hashText(String(node)))
  return nodes.toSorted((left, right) => scoreOf(right) - scoreOf(left))
}
