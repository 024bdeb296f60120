import { STORE_FORMAT, UNNUMBERED_FORMAT } from '../../../../ports/key-value/store-format.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import type { Table } from '../../../storage/table/table.ts'
import { encodeCommand } from '../../../wire/command/codec.ts'
import { UNRECORDED_VERSION } from '../../../wire/protocol-version.ts'
import { space, userSpaceEnd } from '../../state-machine/row.ts'
import type { StateMachine } from '../../state-machine/state-machine.ts'

interface FoundingDependencies {
  readonly raft: Raft
  readonly table: Table
  readonly stateMachine: StateMachine
}

/**
 * Whether this node leads a cluster that has no version and no data, so that its next entry must found the cluster. The
 * log decides, and no flag of a node does, so the members agree however they were started.
 */
export function isFoundingDue({ raft, table, stateMachine }: FoundingDependencies): boolean {
  if (stateMachine.protocolVersion !== UNRECORDED_VERSION || raft.role !== 'leader') return false
  if (stateMachine.storeFormat.format !== UNNUMBERED_FORMAT) return false
  for (const _ of table.scan(Uint8Array.of(space.user), userSpaceEnd)) return false
  return raft.entriesAfter(table.position).every(({ kind }) => kind !== 'command')
}

export const foundingCommand = (version: number, logTimeMs: number): Uint8Array =>
  encodeCommand({ kind: 'found-cluster', logTimeMs: Math.floor(logTimeMs), version, format: STORE_FORMAT })
