/** Each workload's requests and required property, in the recommended learning order. It imports no workload. */
export const workloadDescriptions = {
  echo: 'sends a string, and expects it back',
  'unique-ids': 'requests ids; no two are the same, across all nodes',
  broadcast: 'sends messages to one node each; in the end every node has all of them',
  'g-set': 'adds elements to a set that only grows; in the end every node has all of them',
  'g-counter': 'adds to a counter that only grows; in the end every node returns the sum',
  'pn-counter': 'adds to and takes from a counter; in the end every node returns the sum',
  'lin-kv': 'reads, writes and compares-and-sets single keys; each key is linearizable',
  'txn-list-append': 'transactions that append to lists and read them; they satisfy the consistency model',
  'txn-rw-register': 'transactions that write and read registers; they satisfy the consistency model',
  kafka: 'sends to logs and polls them; nothing acknowledged is lost, and each client reads without gaps',
} as const

export type WorkloadName = keyof typeof workloadDescriptions

export const described = (
  name: WorkloadName,
): { readonly name: WorkloadName; readonly description: string } => ({
  name,
  description: workloadDescriptions[name],
})
