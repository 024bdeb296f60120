import type { Program } from '../program-node.ts'
import { broadcast, counter, gSet } from './gossip.ts'
import { kafka, linKv, transactions } from './on-services.ts'
import { echo, uniqueIds } from './simple.ts'

/** A correct program for each workload, each with one optional bug. */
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
