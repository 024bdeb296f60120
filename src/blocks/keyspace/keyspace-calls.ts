import type { AdmittedKind } from '../core/admission/admit.ts'

// Each keyspace has its own queues, because it can be unavailable while others are not. The same holds for its reads and writes.

export const keyspaceReads = (keyspace: string): AdmittedKind => ({
  name: `reads of the keyspace ${keyspace}`,
  advice: 'read the keys together with getMany',
  requests: 1,
  isReadOnly: true,
  closesAs: 'keyspace.get',
})

export const keyspaceWrites = (keyspace: string): AdmittedKind => ({
  name: `writes to the keyspace ${keyspace}`,
  advice: 'write several keys in each commit',
  requests: 1,
})
