import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { errorOf } from '../../cluster/client/error-response.ts'
import { ADMINISTRATOR, type Authorizer } from '../../cluster/node/access/authorizer.ts'
import { lastBackupKey } from '../../cluster/node/backup/last-backup.ts'
import type { NodeObserver } from '../../cluster/node/dispatcher/node-observer.ts'
import { embeddedMembers, embeddedStore, storeFor } from '../../cluster/node/host/embedded-store.ts'
import type { EmbeddedNode } from '../../cluster/node/host/node.ts'
import { openNode } from '../../cluster/node/host/node.ts'
import type { NodeOptions } from '../../cluster/node/options/node-options.ts'
import { NODE_ENTRIES } from '../../cluster/storage/identity/directory-kinds.ts'
import { openLmdbTables } from '../../cluster/storage/table/lmdb/lmdb-table-store.ts'
import type { ErrorResponse } from '../../cluster/wire/envelope/envelope.ts'
import { tcpFraming } from '../../cluster/wire/frame/tcp-framing.ts'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { utf8 } from '../../foundation/bytes.ts'
import type { Caller } from '../../foundation/caller.ts'
import { DureError } from '../../foundation/errors.ts'
import { nodeId } from '../../foundation/ids.ts'
import { isCurrentFormat } from '../../ports/key-value/store-format.ts'
import { raftDefaults } from '../../protocols/raft/config.ts'
import { certificatesIn, hostNamesOf } from '../../runtime/node/network/tls.ts'
import { createNodeRuntime } from '../../runtime/node/node-runtime.ts'
import { closeToOthers } from '../../runtime/node/platform/private-files.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { webhook } from '../../webhook/webhook.ts'
import { certificateCheck } from '../alerts/certificate-check.ts'
import { clusterTrouble, NodeAlerts } from '../alerts/node-alerts.ts'
import { nodeChecks } from '../alerts/node-checks.ts'
import { WarningMonitor } from '../alerts/warning-monitor.ts'
import { sampleLists } from '../api/console/sample-lists.ts'
import type { ServePage } from '../api/dependencies.ts'
import { AuditLog } from '../audit/audit-log.ts'
import { controlFaults } from '../faults/control-faults.ts'
import { onFaultyDisk } from '../faults/faulty-disk.ts'
import { Links } from '../links/links.ts'
import { ElectionLog } from '../log/election-log.ts'
import type { Log } from '../log/log.ts'
import { commitMetrics } from '../metrics/commit-metrics.ts'
import { keyspaceMetrics, primaryMetrics } from '../metrics/keyspace-metrics.ts'
import { ProcessMetrics } from '../metrics/process-metrics.ts'
import { statusMetrics } from '../metrics/status-metrics.ts'
import { userMetrics } from '../metrics/user-metrics.ts'
import { watchMetrics } from '../metrics/watch-metrics.ts'
import { RetentionService } from '../retention/retention-service.ts'
import { startServer } from '../start-server.ts'
import { Timeline } from '../timeline/timeline.ts'
import { advertisedAddress } from './advertised-address.ts'
import { addFirstUserWhenReady } from './first-user.ts'
import { memoryProfile } from './memory-profile.ts'
import type { NodeArguments } from './node-arguments.ts'

export interface RunningNode {
  /** Transfers leadership, ends open requests and closes the files. */
  stop(): Promise<void>
  /** Calls back once, with a message for the operator, when the cluster has removed this node. */
  onRemoved(removed: (message: string) => void): void
}

/** How long HTTP requests may take to finish when the node stops. */
const HTTP_CLOSE_TIMEOUT_MS = 2_000

/**
 * Assembles a real node: runtime, storage, engine and HTTP server. Leaves nothing open if it throws. `die` exits the
 * process when the node cannot continue, for example on a full disk.
 */
export async function runNode(
  given: NodeArguments,
  log: Log,
  die: (reason: Error) => never,
  page?: ServePage,
): Promise<RunningNode> {
  const { clusterId, directory, members, http, allowFaults } = given
  const self = nodeId(given.nodeId)
  const removal = new Removal()
  const tls =
    given.certificates === undefined ? undefined : certificatesIn(given.certificates, `node-${self}`)
  const runtime = await createNodeRuntime({
    directory,
    network: {
      framing: tcpFraming,
      clusterId,
      nodeId: self,
      listen: given.listen,
      tls,
      peers: new Map([...members].filter(([node]) => node !== self)),
      onProblem: (error) => {
        log.warn('network', { error })
        // Stop only once a peer reports that it has applied this node's removal from the cluster. Until then, the other
        // members may still need this node's vote.
        if (error.code === 'removed') removal.tell(error.message)
      },
    },
    abort: die,
  })
  let node: EmbeddedNode | undefined
  const elections = new ElectionLog({
    runtime,
    log,
    self,
    keyspaces: () => node?.groups[0]?.stateMachine.keyspaces,
  })
  try {
    const stall = { stallMs: 0 }
    const disturbable = allowFaults ? onFaultyDisk(runtime, stall, given.faultDisk) : runtime
    const timeline = new Timeline(given.nodeId)
    const observer = { ...timeline.observer, ...elections.observer }
    let monitor: WarningMonitor | undefined
    const warnings = () => monitor?.warnings ?? []
    const opened = await open(disturbable, given, observer, {
      callers: runtime.network,
      warnings,
      awaitsAdmission: (message) => log.warn('not-admitted', { message }),
    })
    node = opened
    closeToOthers(directory, NODE_ENTRIES)
    if (opened.removal !== undefined) throw new DureError('removed', opened.removal)
    const store = embeddedStore(runtime, opened)
    const audit = new AuditLog(runtime, store, given.nodeId, log)
    opened.authorizer.audit = (who, what, served) => audit.record(who, what, served)
    const faults = controlFaults(runtime.network.faults, stall)
    const processMetrics = new ProcessMetrics()
    // An injected partition leaves the connections open, so add the blocked members to the unreachable ones.
    const status = (): NodeStatus => {
      const found = opened.status
      const unreachable = new Set([...found.unreachable, ...faults.blocked])
      return { ...found, unreachable: [...unreachable].toSorted((a, b) => a - b) }
    }
    const isMigrated = (): boolean => isCurrentFormat(opened.storeFormat)
    timeline.start(status, store, sampleLists, isMigrated)
    const isLeading = (): boolean => opened.groups[0]!.raft.role === 'leader'
    const links = new Links({ store, log, isLeading, directory: given.certificates ?? directory })
    const checks = {
      certificates: certificateCheck({ node: self, directory: given.certificates ?? directory, tls }),
      ...nodeChecks({ node: opened, store, network: runtime.network, backupAgeMsMax: given.backupAgeMsMax }),
    }
    monitor = new WarningMonitor(checks, log)
    const server = await startServer({
      node: {
        status,
        isMigrated,
        metrics: () => [
          ...statusMetrics(status()),
          ...monitor.metrics,
          ...watchMetrics(opened.watchStatistics),
          ...userMetrics(opened.authorizer.statistics),
          ...keyspaceMetrics(opened.leaderlessStatistics),
          ...primaryMetrics(opened.primaries.statistics),
          ...commitMetrics(),
          ...processMetrics.read(),
        ],
        openBackup: (timeoutMs, options) => opened.backups.opened(timeoutMs, options),
        recordBackup: async (timeoutMs) =>
          void (await store.put(lastBackupKey, utf8(`${Date.now()}`), { timeoutMs })),
        timeline: (range) => timeline.read(range),
        timelineChanged: () => timeline.nextChange(),
      },
      store,
      page,
      leases: store.manualLeases,
      members: embeddedMembers(runtime, opened),
      noted: (what) => audit.record(ADMINISTRATOR, what, true),
      serveUser: (caller) => {
        const unknown = opened.authorizer.whyUnknown(caller)
        if (unknown !== undefined) {
          audit.record(caller.name, 'come in', false)
          return unknown
        }
        const own = storeFor(runtime, opened, caller)
        return {
          store: own,
          leases: own.manualLeases,
          members: embeddedMembers(runtime, opened, caller),
          isKnown: () => opened.authorizer.whyUnknown(caller) === undefined,
          refusal: (operation) => errorIn(opened.authorizer.refusalToOperate(caller, operation)),
          refusalToRead: (rows) => errorIn(opened.authorizer.refusalToRead(caller, rows)),
          isViewer: () => opened.authorizer.mayOperate(caller, 'view'),
          refusalToConnect: (socket) => errorIn(connect(opened.authorizer, caller, socket)),
          noted: (what) => audit.record(caller.name, what, true),
        }
      },
      httpHost: http.host,
      httpPort: http.port,
      httpHostNames: [...given.httpHostNames, ...hostNamesOf(tls?.current())],
      tls,
      otlpPort: given.otlpPort,
      tracesTo: given.tracesTo,
      allowFaults,
      faults,
      log,
      recordLatency: (tookMs, isError) => timeline.recordLatency(tookMs, isError),
    })
    const notify = given.webhook && webhook(given.webhook)
    const alerts =
      notify && new NodeAlerts(status, store, (text) => notify(clusterTrouble(given, text)), isMigrated)
    alerts?.start()
    monitor.start()
    const retention = new RetentionService({ store, log, isLeading: () => isLeading() && isMigrated() })
    const stopped = new AbortController()
    if (given.firstUser)
      void addFirstUserWhenReady(store, given.firstUser, { log, audit, stopped: stopped.signal })
    return {
      onRemoved: (removed) => removal.listen(removed),
      async stop() {
        stopped.abort()
        opened.transferLeadership()
        alerts?.close()
        monitor.close()
        retention.close()
        await links.close()
        await server.close({ timeoutMs: HTTP_CLOSE_TIMEOUT_MS })
        await close(opened)
        elections.close()
        processMetrics.close()
        timeline.close()
        await runtime.close()
      },
    }
  } catch (error) {
    // Close the node, because its storage runs on a worker thread that would keep the process alive.
    if (node !== undefined) await close(node)
    elections.close()
    await runtime.close()
    throw error
  }
}

const errorIn = (refusal: ErrorResponse | undefined): DureError | undefined => refusal && errorOf(refusal)

/**
 * Counts an HTTP connection against the user's connection limit until it closes, and returns an error if the limit is
 * exceeded. A change to the user's account need not close the connection, because each request is authorized
 * separately.
 */
function connect(authorizer: Authorizer, caller: Caller, socket: Socket): ErrorResponse | undefined {
  if (authorizer.holds(caller, socket)) return undefined
  const refusal = authorizer.hold(caller, socket, { isConnection: true, watches: () => 0, end: () => {} })
  // Lift the listener limit: one proxy connection can carry many users, and each adds a `close` listener.
  if (refusal === undefined) socket.setMaxListeners(0).once('close', () => authorizer.release(caller, socket))
  return refusal
}

/**
 * Notifies a listener exactly once that this node was removed from the cluster, even if the removal is reported several
 * times or before the listener is set.
 */
class Removal {
  #message: string | undefined
  #listener: ((message: string) => void) | undefined

  tell(message: string): void {
    if (this.#message !== undefined) return
    this.#message = message
    this.#listener?.(message)
  }

  listen(tell: (message: string) => void): void {
    this.#listener = tell
    if (this.#message !== undefined) tell(this.#message)
  }
}

const close = (node: EmbeddedNode): Promise<void> => new Promise((resolve) => node.close(resolve))

function open(
  runtime: Runtime,
  {
    nodeId: id,
    clusterId,
    directory,
    members,
    initialize,
    found: foundsCluster,
    zone,
    healing,
    electionTimeoutMs,
    join: joins,
    http,
  }: NodeArguments,
  observer: NodeObserver,
  hooks: Pick<NodeOptions, 'callers' | 'warnings' | 'awaitsAdmission'>,
): Promise<EmbeddedNode> {
  return new Promise((resolve, reject) => {
    openNode(
      runtime,
      {
        clusterId,
        nodeId: nodeId(id),
        members: [...members].map(([node, address]) => ({
          node: nodeId(node),
          address,
          ...(node === id && { httpAddress: advertisedAddress(http) }),
        })),
        initialize: initialize || joins,
        newDirectoryId: randomBytes(8).toString('hex'),
        join: joins,
        foundsCluster,
        zone,
        healing,
        storage: memoryProfile(process.env).storage,
        raft: { electionTimeoutMs, slowsIdleHeartbeats: electionTimeoutMs >= raftDefaults.electionTimeoutMs },
        ...hooks,
        openTables: (done) =>
          openLmdbTables(
            { directory: join(directory, 'tables'), abort: (reason) => runtime.abort(reason) },
            done,
          ),
      },
      (error, node) => (node === undefined ? reject(error) : resolve(node)),
      observer,
    )
  })
}
