import type { KeyspaceAccess } from '../../cluster/wire/keyspace-access.ts'
import type { KeyShare } from '../../cluster/wire/node-status.ts'
import type { Cell, Column } from '../../terminal/table.ts'

export const accessColumns: readonly Column[] = [
  'KEYSPACE',
  'THROUGH NODES',
  'WRITES',
  'READS',
  'EVENTUAL READS',
].map((title) => ({ title, align: 'left' }))

const shares: Readonly<Record<KeyShare, Cell>> = {
  all: { text: 'yes', tone: 'good' },
  some: { text: 'some keys', tone: 'warn' },
  none: { text: 'no', tone: 'bad' },
}

/** What works in each keyspace, for a client of any one node of the row. */
export const accessRows = (keyspaces: readonly KeyspaceAccess[]): Cell[][] =>
  keyspaces.flatMap(({ name, kind, through }) =>
    through.map(({ nodes, writes, reads, eventual_reads }) => [
      { text: kind === 'system' ? '(ordinary, and blocks)' : name },
      { text: nodes.join(', ') },
      shares[writes],
      shares[reads],
      shares[eventual_reads],
    ]),
  )
