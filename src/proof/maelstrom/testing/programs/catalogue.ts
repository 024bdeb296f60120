import type { Program } from '../program-node.ts'
import { broadcast, counter, gSet } from './gossip.ts'
import { kafka, linKv, transactions } from './on-services.ts'
import { echo, uniqueIds } from './simple.ts'

/**
 * A reference program for each Maelstrom workload. Each is correct by default, and has one deliberate bug that
 * `isWrong` enables.
 */
export const programs: Readonly<Record<string, Program>> = {
  echo,
  'unique-ids': uniqueIds,
  broadcast,
  'g-set': gSet,
  'g-counter': counter,
  'pn-counter': counter,
  'lin-kv': linKv,
  'txn-list-append': transactions,
  'txn-rw-register': transactions,
  kafka,
}
