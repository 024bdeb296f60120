import { DureError } from '../../../../foundation/errors.ts'
import { type GroupId, groupId, logIndex, type NodeId, term } from '../../../../foundation/ids.ts'
import type { RestoredState } from '../../../../protocols/raft/core.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { claimDirectory } from '../../../storage/identity/claim-directory.ts'
import type { Admission } from '../../../storage/identity/identity.ts'
import type { Log, RecoveredGroup } from '../../../storage/log/log.ts'
import { openLog } from '../../../storage/log/open-log.ts'
import type { Table, TableStore } from '../../../storage/table/table.ts'
import {
  foundersOf,
  type NodeOptions,
  type OpenCallback,
  storageDefaults,
} from '../../options/node-options.ts'
import { detachEntries } from '../detach-bytes.ts'
import { restoreGroup } from './restore.ts'

/** The group ID under which a node's log and tables store its leaderless replicas. No Raft group uses it. */
export const QUORUM_REPLICAS_GROUP = groupId(0xffff_ffff)

interface Releasable {
  /** Empties the list of recovered entries once they are loaded, because the node keeps that list for as long as it runs. */
  readonly release?: () => void
}

export interface Recovered {
  readonly log: Log
  readonly tables: TableStore
  readonly admission: Admission | undefined
  /** The groups that every node hosts. */
  readonly groups: readonly RecoveredState[]
  readonly copies: RecoveredQuorumReplicas
  /**
   * Restores a group that is not in `groups` from the log and its table, or creates it with these voters. Call it once
   * per group. Throws `corrupt`.
   */
  readonly restore: (group: GroupId, voters: readonly NodeId[]) => RecoveredState
  /** The table of a group that is not hosted yet. */
  readonly tableOf: (group: GroupId) => Table
  /** Whether this node's log or tables hold any data of the group. */
  readonly isKnown: (group: GroupId) => boolean
}

/** The recovered data of leaderless keyspaces: their table, and the log entries not yet flushed to that table. */
export interface RecoveredQuorumReplicas extends Releasable {
  readonly table: Table
  readonly log: RecoveredGroup
}

export interface RecoveredState extends Releasable {
  readonly id: GroupId
  readonly table: Table
  readonly state: RestoredState
}

/**
 * Recovers a node from its directory, in this order: locks the directory, verifies its identity, reads the log, opens
 * the tables, and restores each group from both.
 */
export function recover(
  runtime: Runtime,
  options: NodeOptions,
  soon: (run: () => void) => void,
  done: OpenCallback<Recovered>,
): void {
  const fail = (error: Error): void => done(asDureError(error), undefined)
  const { disk, clock, random } = runtime
  claimDirectory(
    {
      disk,
      clusterId: options.clusterId,
      nodeId: options.nodeId,
      initialize: options.initialize,
      admission: firstAdmission(options),
    },
    (error, identity) => {
      if (error !== undefined) return fail(error)
      const { segmentBytes } = { ...storageDefaults, ...options.storage }
      const abort = (reason: Error) => runtime.abort(reason)
      const owner = {
        clusterId: options.clusterId,
        nodeId: options.nodeId,
        formerClusterIds: identity?.formerClusterIds,
      }
      openLog(
        {
          disk,
          clock,
          random,
          abort,
          soon,
          directory: 'log',
          owner,
          segmentBytes,
        },
        (error, opened) => {
          if (opened === undefined)
            return fail(error ?? new Error('opening the log returned neither a log nor an error'))
          options.openTables((error, tables) => {
            if (tables === undefined)
              return fail(error ?? new Error('opening the tables returned neither tables nor an error'))
            restoreGroups(options, opened, tables, identity?.admission, done)
          })
        },
      )
    },
  )
}

/** The only founder of a cluster has no peer to ask, so its directory is admitted at once. */
function firstAdmission(options: NodeOptions): Admission | undefined {
  const { newDirectoryId: directoryId, nodeId } = options
  if (directoryId === undefined) return undefined
  if (foundersOf(options).join() !== `${nodeId}`) return { directoryId, isAdmitted: false }
  return { directoryId, founders: { [nodeId]: directoryId }, isAdmitted: true }
}

function restoreGroups(
  options: NodeOptions,
  { log, groups }: { readonly log: Log; readonly groups: readonly RecoveredGroup[] },
  tables: TableStore,
  admission: Admission | undefined,
  done: OpenCallback<Recovered>,
): void {
  const founders = foundersOf(options)
  // The entries are views of whole segments, which even a group that is never hosted would keep in memory.
  const logs = new Map(
    groups.map(({ group, hardState, base, entries }) => [
      group,
      { group, hardState, base, entries: [...detachEntries(entries)] },
    ]),
  )
  const release = (group: GroupId): void => void logs.get(group)?.entries.splice(0)
  const opened = new Map<GroupId, Table>()
  const tableOf = (group: GroupId, voters: readonly NodeId[] = []): Table => {
    return opened.getOrInsertComputed(group, () => tables.open(group, membershipOf(voters)))
  }
  // The order of these two checks matters. `tableOf` opens the table as a side effect, but for a group in the log,
  // `restore` must be the first to open it, so that an empty table gets the group's initial voters.
  const isKnown = (group: GroupId): boolean => logs.has(group) || tableOf(group).position.index > 0
  const restore = (group: GroupId, voters: readonly NodeId[]): RecoveredState => {
    const table = tableOf(group, voters)
    const found = logs.get(group) ?? emptyGroup(group)
    return { id: group, table, state: restoreGroup(found, table.position), release: () => release(group) }
  }
  try {
    const recovered = Array.from({ length: options.groupCount ?? 1 }, (_, id) =>
      restore(groupId(id), founders),
    )
    const copies = {
      table: tables.open(QUORUM_REPLICAS_GROUP, membershipOf(founders)),
      log: logs.get(QUORUM_REPLICAS_GROUP) ?? emptyGroup(QUORUM_REPLICAS_GROUP),
      release: () => release(QUORUM_REPLICAS_GROUP),
    }
    done(undefined, { log, tables, admission, groups: recovered, copies, restore, tableOf, isKnown })
  } catch (error) {
    done(asDureError(error as Error), undefined)
  }
}

const membershipOf = (voters: readonly NodeId[]): Membership => ({
  voters: [...voters].sort((a, b) => a - b),
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
})

export const emptyGroup = (group: GroupId): RecoveredGroup => ({
  group,
  hardState: { term: term(0), vote: undefined, commitIndex: logIndex(0) },
  base: { index: logIndex(0), term: term(0) },
  entries: [],
})

function asDureError(error: Error): DureError {
  if (error instanceof DureError) return error
  return new DureError('disk', error.message, { cause: error })
}
