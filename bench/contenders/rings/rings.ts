import { createRequire } from 'node:module'
import { hashRing, ring } from '../../../src/entries/placement.ts'

/** A ring of nodes as the benchmark uses it. */
export interface RingContender {
  readonly name: string
  /** Builds a ring and returns its lookup function. */
  make(nodes: readonly string[]): (id: string) => string
}

interface HashRing {
  get(key: string): string
}
interface ConsistentHash {
  add(node: string): void
  get(key: string): string
}

// Both packages come without types.
const load = createRequire(import.meta.url)

export const ringContenders: readonly RingContender[] = [
  ...[ring, hashRing].map((create) => ({
    name: `Dure ${create.name}`,
    make: (nodes: readonly string[]) => {
      const shards = create(nodes)
      return (id: string) => shards.nodeFor(id)
    },
  })),
  {
    name: 'hashring',
    make: (nodes) => {
      const HashRing = load('hashring') as new (nodes: readonly string[]) => HashRing
      const shards = new HashRing(nodes)
      return (id) => shards.get(id)
    },
  },
  {
    name: 'consistent-hash',
    make: (nodes) => {
      const ConsistentHash = load('consistent-hash') as new () => ConsistentHash
      const shards = new ConsistentHash()
      for (const node of nodes) shards.add(node)
      return (id) => shards.get(id)
    },
  },
]
