import { nodeId } from '../../../foundation/ids.ts'
import type { Logger } from '../../../foundation/logger.ts'
import { ClockFile } from '../../../runtime/node/clock-file.ts'
import { createNodeRuntime } from '../../../runtime/node/node-runtime.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { closeToOthers } from '../../../runtime/node/platform/private-files.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import {
  bothKinds,
  EMBEDDED,
  holdsLocalCluster,
  isSingleProcessDirectory,
  NODE_ENTRIES,
} from '../../storage/identity/directory-kinds.ts'
import { readDirectory } from '../../storage/identity/read-directory.ts'
import { openLmdbTables } from '../../storage/table/lmdb/lmdb-table-store.ts'
import { tcpFraming } from '../../wire/frame/tcp-framing.ts'
import { PROTOCOL_VERSION_MAX } from '../../wire/protocol-version.ts'
import type { DirectoryStore } from '../backup/directory-store.ts'
import { embeddedGuarantees } from '../options/embedded-guarantees.ts'
import { embeddedStore, embeddedTarget } from './embedded-store.ts'
import { type EmbeddedNode, openNode } from './node.ts'

const SELF = nodeId(1)
/** The election timeout is very short, because a single node has no other voters to wait for. */
const ELECTION_TIMEOUT_MS = 10
/** Opening stops waiting for expiries after this many polls without progress, so that a full disk can still be read. */
const IDLE_POLLS_MAX = 400
const POLL_MS = 5

/**
 * A single-process store in a directory: a one-node cluster that listens on no port.
 *
 * It leaves the format as it is, which suits a backup: code that uses blocks calls `openMigratedDirectory`.
 *
 * It has the guarantees of a Dure cluster, except that a write is durable on only one disk. Errors: `data-directory` if
 * another process holds the directory or it belongs to a cluster node, `corrupt`, `disk`.
 */
export async function openDirectory(
  directory: string,
  logger: Logger = nodeTime.logger,
): Promise<DirectoryStore> {
  const shared = await shareDirectory(directory, undefined, logger)
  // Earlier releases let `dure up` start a cluster in a directory that already held a single-process store. If the
  // directory has both, warn, and use the single-process data.
  if (await shared.holdsCluster()) {
    const message = `${bothKinds(directory)}. This process uses the data of the single process`
    logger.warn({ event: 'ambiguous-directory', where: directory }, message)
  }
  return shared.open(() => shared.close())
}

/**
 * Builds the cluster ID of a single-process store from a unique string. Uniqueness ensures that if the data directory
 * is deleted and recreated, watch cursors from the old one are rejected.
 */
export const embeddedClusterId = (neverUsed: string): string => `${EMBEDDED}-${neverUsed}`

/** A directory that several stores of this process share. */
export interface SharedDirectory {
  open(onClose?: () => Promise<void>): DirectoryStore
  /** Whether `dure up` has also started a local cluster in this directory. */
  holdsCluster(): Promise<boolean>
  /** Stops the directory's node. Call it after closing all stores that were opened on it. */
  close(): Promise<void>
}

/** Like `openDirectory`, for several clients. `around` wraps the node's runtime, for example to add a slow disk. */
export async function shareDirectory(
  directory: string,
  around: (runtime: Runtime) => Runtime = (runtime) => runtime,
  logger: Logger = nodeTime.logger,
): Promise<SharedDirectory> {
  const runtime = await createNodeRuntime({
    directory,
    network: { framing: tcpFraming, clusterId: EMBEDDED, nodeId: SELF },
  })
  try {
    const clocks = new ClockFile(directory, runtime.clock, (err) => {
      const message = `${directory}: cannot use the file "clock", so TTLs may end at the wrong time after a restart: ${err}`
      logger.warn({ event: 'clock-file-failed', where: directory, err }, message)
    })
    const node = await openOnlyNode(around(runtime), directory, await clusterIdOf(runtime), clocks)
    closeToOthers(directory, NODE_ENTRIES)
    await awaitExpiries(runtime, node, clocks)
    return {
      open(onClose) {
        const store = embeddedStore(runtime, node, onClose, { ...embeddedGuarantees, durability: 'synced' })
        return Object.assign(store, {
          openBackup: (timeoutMs: number) => node.backups.opened(timeoutMs),
          storedFormat: () => node.storeFormat,
          migrationTarget: embeddedTarget(runtime, node, store),
        })
      },
      holdsCluster: () =>
        // Treat a failure to list the directory as "no cluster". It was listed a moment ago, and a wrong answer only
        // suppresses a warning.
        new Promise((resolve) =>
          runtime.disk.list('.', (error, names) => resolve(!error && holdsLocalCluster(names))),
        ),
      async close() {
        await new Promise<void>((resolve) => node.close(resolve))
        await runtime.close()
      },
    }
  } catch (error) {
    await runtime.close()
    throw error
  }
}

/**
 * The directory's existing cluster ID, or a new one for a new directory. Any other problem is detected when it is
 * opened.
 */
function clusterIdOf(runtime: Runtime): Promise<string> {
  return new Promise((resolve) =>
    readDirectory(runtime.disk, (_, identity) => {
      const isEmbedded = identity !== undefined && isSingleProcessDirectory(identity.clusterId)
      resolve(isEmbedded ? identity.clusterId : embeddedClusterId(runtime.random.id().toString(36)))
    }),
  )
}

/**
 * Waits until the log is applied and the protocol is current, and until the keys that expired while the directory was
 * closed are removed, so that no read finds them.
 */
async function awaitExpiries(runtime: Runtime, node: EmbeddedNode, clocks: ClockFile): Promise<void> {
  const startMs = runtime.clock.monotonicMs()
  let progress = ''
  for (let idlePolls = 0; idlePolls < IDLE_POLLS_MAX; idlePolls++) {
    const waitedMs = runtime.clock.monotonicMs() - startMs
    const behind = [...node.groups, ...node.primaries.groups.all].filter(
      ({ id, raft, stateMachine }) =>
        raft.appliedIndex < raft.lastIndex ||
        (id === 0 && stateMachine.protocolVersion < PROTOCOL_VERSION_MAX) ||
        (stateMachine.nextDueMs ?? Number.POSITIVE_INFINITY) <= clocks.read(id) - waitedMs,
    )
    if (behind.length === 0) return
    const applied = behind.map(({ raft }) => raft.appliedIndex).join()
    if (applied !== progress) idlePolls = 0
    progress = applied
    await new Promise<void>((resolve) => runtime.timer(POLL_MS, resolve))
  }
}

function openOnlyNode(
  runtime: Runtime,
  directory: string,
  clusterId: string,
  storedClocks: ClockFile,
): Promise<EmbeddedNode> {
  return new Promise((resolve, reject) => {
    openNode(
      runtime,
      {
        clusterId,
        nodeId: SELF,
        members: [{ node: SELF, address: '' }],
        // Always allow initializing an empty directory. In a cluster that is unsafe, because the node may have
        // forgotten its vote, but a single node has no peers to mislead.
        initialize: true,
        storedClocks,
        openTables: (done) =>
          openLmdbTables(
            { directory: `${directory}/tables`, abort: (reason) => runtime.abort(reason) },
            done,
          ),
        raft: { electionTimeoutMs: ELECTION_TIMEOUT_MS },
      },
      (error, node) => (node === undefined ? reject(error) : resolve(node)),
    )
  })
}
