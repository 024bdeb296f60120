import { checkNames, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { type RingNode, readNodes } from './nodes.ts'
import { Ring } from './ring.ts'
import { VirtualNodes } from './virtual-nodes.ts'

/** The options of `hashRing`. */
export interface HashRingOptions {
  /** The number of points that a node of weight 1 has on the ring (default 150). All processes must use the same number. */
  readonly virtualNodes?: number | undefined
}

const names: Names<HashRingOptions> = { virtualNodes: true }
const misplaced = { replicas: { meant: 'virtualNodes' }, vnodes: { meant: 'virtualNodes' } }

/**
 * Consistent hashing on a ring with virtual nodes (Karger et al., 1997). It has the methods of `ring`, and places IDs differently.
 *
 * ```ts
 * const shards = hashRing(['db-1', 'db-2', 'db-3'], { virtualNodes: 150 })
 * const database = databases[shards.nodeFor(user.id)]
 * ```
 *
 * Node `n` has the points `md5("n:0")`, `md5("n:1")` and so on. An ID belongs to the first point after the MD5 of its UTF-8
 * bytes, and its replicas to the next distinct nodes. A program in another language can therefore compute the same placement.
 *
 * @throws {DureError} `invalid` when a node is named twice, a weight or zone is invalid, or there would be over 250,000 points.
 */
export function hashRing(nodes: readonly (string | RingNode)[], options: HashRingOptions = {}): Ring {
  checkNames('the options of hashRing', options, names, misplaced)
  const { virtualNodes = 150 } = options
  if (!Number.isInteger(virtualNodes) || virtualNodes < 1) {
    throw new DureError(
      'invalid',
      `virtualNodes must be a whole number, 1 or more; got ${described(virtualNodes)}`,
    )
  }
  const placed = (given: readonly (string | RingNode)[]): VirtualNodes =>
    new VirtualNodes(readNodes(given), virtualNodes)
  return new Ring(placed(nodes), placed)
}
