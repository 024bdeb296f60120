import { logIndex } from '../../../../foundation/ids.ts'
import type { EpochStart } from '../../../../protocols/primary/epochs.ts'
import type { Group } from '../../group/group.ts'

/** The first entry of the primary's epoch; undefined if it is no longer in memory. */
export function firstOfTerm({ raft }: Group): number | undefined {
  let index: number = raft.lastIndex
  while (index > raft.base.index && raft.termAt(logIndex(index)) === raft.term) index--
  return index === raft.lastIndex || raft.termAt(logIndex(index)) === raft.term ? undefined : index + 1
}

/** The primary's epoch starts with the first entry of its Raft term. Undefined if that is no longer in memory. */
export function epochStartOf(group: Group): EpochStart | undefined {
  const first = firstOfTerm(group)
  if (first === undefined) return undefined
  const { raft } = group
  return { epoch: raft.term, index: first - 1, after: raft.termAt(logIndex(first - 1)) ?? 0 }
}
