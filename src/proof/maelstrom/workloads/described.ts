/**
 * A one-line description of each Maelstrom workload, in the recommended learning order. This file imports no workload,
 * so the descriptions can be listed without loading them.
 */
export const workloadDescriptions = {
  echo: 'sends a string; the response must contain the same string',
  'unique-ids': 'requests ids; they must be unique across all nodes',
  broadcast: 'sends each message to one node; every node must eventually have all messages',
  'g-set': 'adds elements to a grow-only set; every node must eventually have all elements',
  'g-counter': 'increments a grow-only counter; every node must eventually return the sum',
  'pn-counter': 'increments and decrements a counter; every node must eventually return the sum',
  'lin-kv': 'runs read, write and compare-and-set on single keys; each key must be linearizable',
  'txn-list-append':
    'runs transactions that append to and read lists; they must satisfy the consistency model',
  'txn-rw-register':
    'runs transactions that read and write registers; they must satisfy the consistency model',
  kafka: 'appends to logs and polls them; no acknowledged record may be lost or skipped by a client',
} as const

export type WorkloadName = keyof typeof workloadDescriptions

export const described = (
  name: WorkloadName,
): { readonly name: WorkloadName; readonly description: string } => ({
  name,
  description: workloadDescriptions[name],
})
