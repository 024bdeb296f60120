import { type StorageOptions, storageDefaults } from '../../src/cluster/node/options/node-options.ts'
import { stateMachineBounds } from '../../src/cluster/node/state-machine/state-machine.ts'

/** A node's limits on memory and retention, as a fraction of the defaults. Backlogs are drawn relative to them. */
const SCALES = { small: 1 / 32, large: 1 / 4 } as const
export type Size = keyof typeof SCALES

export type Limits = Required<StorageOptions>

/** Scales every size among the storage options. Messages and timeouts keep their defaults. */
export function limitsOf(size: Size): Limits {
  const scale = SCALES[size]
  const sizes = Object.entries(storageDefaults).filter(([name]) => name.includes('Bytes'))
  const { feed } = stateMachineBounds
  return {
    ...storageDefaults,
    ...Object.fromEntries(sizes.map(([name, bytes]) => [name, bytes * scale])),
    stateMachine: { ...stateMachineBounds, feed: { ...feed, bytesMax: feed.bytesMax * scale } },
  }
}
