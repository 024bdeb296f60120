import { mkdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ClientStore } from '../../../cluster/client/client-store.ts'
import { connectRemote, type RemoteOptions } from '../../../cluster/client/remote/connect-remote.ts'
import type { ProcessState } from '../../../cluster/supervisor/control-protocol.ts'
import { NodeProcess } from '../../../cluster/supervisor/node-process.ts'
import type { NodeStatus } from '../../../cluster/wire/node-status.ts'
import { DureError } from '../../../foundation/errors.ts'
import { roundRobinZone } from '../../../protocols/placement/zones.ts'
import { createNodeFetch, type NodeFetchInit } from '../../../runtime/node/network/fetch-from-node.ts'
import { clientCertificatesIn, type TlsSource } from '../../../runtime/node/network/tls.ts'
import { exitWithParent } from '../../../runtime/node/platform/exit-with-parent.ts'
import { freePorts } from '../free-ports.ts'
import { createTemporaryDirectory, removeTemporaryDirectory } from '../temporary-directory.ts'
import { WaitAborted, waitFor } from '../wait-for.ts'

const PROGRAM = fileURLToPath(new URL(`../../../cli/node/main${extname(import.meta.url)}`, import.meta.url))

export const CLUSTER_ID = 'processes'
const WAIT_MS_MAX = 30_000
const STOP_TIMEOUT_MS = 10_000
const LOG_LINES = 40

export interface ProcessClusterOptions {
  readonly nodeCount?: number
  readonly clusterId?: string
  /** The zones that are assigned to the nodes in turn. */
  readonly zones?: readonly string[] | undefined
  readonly deadAfterMs?: number | undefined
  /** The output directory of `dure certificates create`. Nodes and clients then use mutual TLS. */
  readonly certificates?: string | undefined
  /** Additional arguments for every node. */
  readonly args?: readonly string[]
  /** Whether nodes accept injected faults (default true). */
  readonly allowFaults?: boolean
  /**
   * The path of the server's entry point. Set it to run another version of Dure, from another checkout's
   * `src/cli/node/main.ts`.
   */
  readonly program?: string
  /** Returns the entry point for one node, and is called at every start. If it returns undefined, `program` is used. */
  readonly programOf?: (node: number) => string | undefined
  /** The directory for data and logs. Defaults to a temporary one that is removed at the end. */
  readonly directory?: string
  /** Where a node keeps its data, when not in the cluster's own directory. */
  readonly directoryOf?: (node: number) => string | undefined
  /** Called when a node exits unexpectedly. */
  readonly onDeath?: (node: number, ending: string) => void
}

/** The members that a node is partitioned from, in both directions or in one. */
interface Cuts {
  readonly block: readonly number[]
  readonly deaf_to: readonly number[]
  readonly mute_to: readonly number[]
}

interface Member {
  readonly address: string
  readonly httpAddress: string
  readonly process: NodeProcess
}

const uncut: Cuts = { block: [], deaf_to: [], mute_to: [] }

/**
 * A cluster whose nodes are real Node.js processes on free loopback ports, each with its own data directory.
 *
 * ```ts
 * await using cluster = await ProcessCluster.start({ nodeCount: 3 })
 * await cluster.kill(await cluster.leader())
 * ```
 *
 * Disposing of the cluster kills its processes and removes their data.
 */
export class ProcessCluster implements AsyncDisposable {
  readonly #options: ProcessClusterOptions
  readonly #directory: string
  readonly #tls: TlsSource | undefined
  readonly #members = new Map<number, Member>()
  /**
   * The nodes that have served requests before. They are restarted without `--initialize` or `--join`, so that they
   * refuse to start from an empty directory.
   */
  readonly #known = new Set<number>()
  /** The number of founding nodes. Later nodes join the cluster. */
  readonly #founders: number
  /** The active faults, which also apply to a node that restarts meanwhile. */
  #cuts = new Map<number, Cuts>()
  #peerFaults: Readonly<Record<string, number>> = {}
  /** The nodes whose outgoing messages `#peerFaults` applies to; undefined for all nodes. */
  #disturbed: readonly number[] | undefined
  #greatest = 0
  /** For each node, resolves when its latest fault update has been delivered. */
  readonly #telling = new Map<number, Promise<void>>()

  static async start(options: ProcessClusterOptions = {}): Promise<ProcessCluster> {
    const cluster = await ProcessCluster.prepare(options)
    try {
      await Promise.all(cluster.nodes.map((node) => cluster.start(node)))
      await cluster.leader()
    } catch (error) {
      const logs = cluster.logs()
      await cluster[Symbol.asyncDispose]()
      throw new Error(`the nodes did not start; their logs:\n${logs}`, { cause: error })
    }
    return cluster
  }

  /** Allocates ports and a directory without starting any process. */
  static async prepare(options: ProcessClusterOptions = {}): Promise<ProcessCluster> {
    return new ProcessCluster(options, await freePorts(2 * (options.nodeCount ?? 3)))
  }

  private constructor(options: ProcessClusterOptions, ports: readonly number[]) {
    this.#options = options
    this.#tls = options.certificates === undefined ? undefined : clientCertificatesIn(options.certificates)
    this.#directory = options.directory ?? createTemporaryDirectory('dure-processes-')
    this.#founders = ports.length / 2
    for (let i = 0; i < this.#founders; i++) this.#prepareNode(ports[i]!, ports[i + this.#founders]!)
  }

  get nodes(): readonly number[] {
    return [...this.#members.keys()]
  }

  /** The nodes' addresses, in the order of `nodes`. */
  get addresses(): readonly string[] {
    return [...this.#members.values()].map(({ address }) => address)
  }

  get httpAddresses(): readonly string[] {
    return [...this.#members.values()].map(({ httpAddress }) => httpAddress)
  }

  get clusterId(): string {
    return this.#options.clusterId ?? CLUSTER_ID
  }

  directoryOf(node: number): string {
    return this.#options.directoryOf?.(node) ?? join(this.#directory, `node-${node}`)
  }

  /** The arguments of this node's process. Later options override earlier ones. */
  argsOf(node: number): string[] {
    const { zones, deadAfterMs } = this.#options
    return [
      this.#options.programOf?.(node) ?? this.#options.program ?? PROGRAM,
      '--node-id',
      String(node),
      '--cluster-id',
      this.clusterId,
      '--directory',
      this.directoryOf(node),
      '--members',
      [...this.#members].map(([id, { address }]) => `${id}=${address}`).join(','),
      '--http',
      this.#member(node).httpAddress,
      '--end-with-stdin',
      ...(this.#options.allowFaults === false ? [] : ['--allow-faults']),
      ...(this.#known.has(node) ? [] : node > this.#founders ? ['--join'] : ['--initialize', '--found']),
      ...(this.#options.certificates === undefined ? [] : ['--certificates', this.#options.certificates]),
      ...(zones === undefined ? [] : [`--zone=${roundRobinZone(zones, node)}`]),
      ...(deadAfterMs === undefined ? [] : ['--dead-after', `${deadAfterMs}ms`]),
      ...(this.#options.args ?? []),
    ]
  }

  async start(node: number): Promise<void> {
    mkdirSync(this.#directory, { recursive: true })
    await this.#process(node).start()
    this.#known.add(node)
    const isDisturbed = Object.keys(this.#peerFaults).length > 0
    if (this.#cuts.has(node) || isDisturbed) await this.#applyFaults(node)
  }

  /** Assigns the node a new peer port, which it uses after its next restart. The other nodes are not informed. */
  async move(node: number): Promise<void> {
    const [port] = await freePorts(1)
    this.#members.set(node, { ...this.#member(node), address: `127.0.0.1:${port}` })
  }

  /** Allocates ports and a directory for another node, which must be added to the cluster before it starts. */
  async prepareNode(): Promise<{
    readonly node: number
    readonly peerAddress: string
    readonly httpAddress: string
  }> {
    const [peer, http] = await freePorts(2)
    const node = this.#prepareNode(peer!, http!)
    const { address, httpAddress } = this.#member(node)
    return { node, peerAddress: address, httpAddress }
  }

  /**
   * Forgets a node that was removed from the cluster. Waits up to `waitMs` for it to learn of its removal and exit by
   * itself, and kills it otherwise.
   */
  async dismiss(node: number, waitMs = 0): Promise<void> {
    const { process } = this.#member(node)
    this.#members.delete(node)
    this.#cuts.delete(node)
    await waitFor(`node ${node} to end`, waitMs, async () =>
      process.info.state === 'dead' ? true : undefined,
    ).catch(() => (process.info.state === 'dead' ? undefined : process.kill()))
  }

  kill(node: number): Promise<void> {
    return this.#process(node).kill()
  }

  pause(node: number): void {
    this.#process(node).pause()
  }

  /** Resumes a paused node, and applies the network faults that changed while it was paused. */
  async resume(node: number): Promise<void> {
    this.#process(node).resume()
    await this.#applyFaults(node)
  }

  /** Stops a node with SIGTERM. */
  stop(node: number): Promise<void> {
    return this.#process(node).stop(STOP_TIMEOUT_MS)
  }

  isRunning(node: number): boolean {
    return this.#process(node).info.state === 'running'
  }

  stateOf(node: number): ProcessState {
    return this.#process(node).info.state
  }

  /** The node's process id; null if it is not running. */
  pidOf(node: number): number | null {
    return this.#process(node).info.pid
  }

  /** How the node's last process ended; null while one is running. */
  endingOf(node: number): string | null {
    return this.#process(node).info.ending
  }

  /** Resolves once the node's process has exited. */
  async ended(node: number): Promise<void> {
    await waitFor(`node ${node} to end`, WAIT_MS_MAX, async () =>
      this.#process(node).info.state === 'dead' ? true : undefined,
    )
  }

  logOf(node: number): string {
    return readFileSync(this.#logPath(node), 'utf8')
  }

  /** The last part of every node's output. */
  logs(): string {
    return this.nodes
      .map((node) => {
        let log: string
        try {
          log = this.logOf(node)
        } catch {
          log = '(nothing)'
        }
        return `node ${node}:\n${log.trimEnd().split('\n').slice(-LOG_LINES).join('\n')}`
      })
      .join('\n\n')
  }

  /** Waits for a leader and returns it. If several nodes claim to lead, returns the one with the highest term. */
  leader(among: readonly number[] = this.nodes, timeoutMs = WAIT_MS_MAX): Promise<number> {
    return waitFor('a leader', timeoutMs, async () => {
      const running = among.filter((node) => this.isRunning(node))
      if (running.length === 0) throw new WaitAborted('no node is running')
      const found = await Promise.allSettled(running.map((node) => this.status(node)))
      const statuses = found.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
      const leaders = statuses.filter(({ state }) => state === 'leader').sort((a, b) => b.term - a.term)
      return leaders[0]?.node_id
    })
  }

  /** Resolves once one of the nodes in `among` is the leader of a later term. */
  async electedAfter(term: number, among: readonly number[]): Promise<void> {
    await waitFor(`a leader after term ${term}`, WAIT_MS_MAX, async () => {
      const statuses = await Promise.all(among.map((node) => this.status(node)))
      return statuses.some((status) => status.state === 'leader' && status.term > term) ? true : undefined
    })
  }

  async status(node: number): Promise<NodeStatus> {
    return (await (await this.fetch(node, '/status')).json()) as NodeStatus
  }

  fetch(node: number, path: string, init: Partial<NodeFetchInit> = {}): Promise<Response> {
    const { httpAddress } = this.#member(node)
    return createNodeFetch(this.#tls)(httpAddress, path, { signal: AbortSignal.timeout(5_000), ...init })
  }

  async setFaults(node: number, faults: Readonly<Record<string, unknown>>): Promise<void> {
    const response = await this.fetch(node, '/v1/faults', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(faults),
    })
    if (response.ok) return void (await response.arrayBuffer())
    throw new Error(`node ${node} refused ${JSON.stringify(faults)}: ${await response.text()}`)
  }

  /**
   * Partitions the network into groups of nodes; a node in no group is isolated. A dead or paused node is told of the
   * partition when it restarts or resumes. Until then, only the other nodes enforce the partition.
   */
  async partition(...groups: readonly (readonly number[])[]): Promise<void> {
    const unknown = groups.flat().filter((node) => !this.nodes.includes(node))
    if (unknown.length > 0) {
      throw new DureError('invalid', `there is no node ${unknown[0]}, only ${this.nodes.join(', ')}`)
    }
    this.#cuts = new Map(
      this.nodes.map((node) => {
        const group = groups.find((group) => group.includes(node)) ?? [node]
        return [node, { ...uncut, block: this.nodes.filter((other) => !group.includes(other)) }]
      }),
    )
    await this.#applyToAll()
  }

  /** Drops all messages on exactly these links. */
  async cut(cuts: readonly { readonly from: number; readonly to: number }[]): Promise<void> {
    const nodesOf = (node: number, own: 'from' | 'to', other: 'from' | 'to') =>
      cuts.flatMap((cut) => (cut[own] === node ? [cut[other]] : []))
    this.#cuts = new Map(
      this.nodes.map((node) => [
        node,
        { block: [], deaf_to: nodesOf(node, 'to', 'from'), mute_to: nodesOf(node, 'from', 'to') },
      ]),
    )
    await this.#applyToAll()
  }

  /** Injects faults into the messages that `nodes` (default all) send. `peerFaults` is `peers` in `/v1/faults`. */
  async disturb(peerFaults: Readonly<Record<string, number>>, nodes?: readonly number[]): Promise<void> {
    this.#peerFaults = peerFaults
    this.#disturbed = nodes
    await this.#applyToAll()
  }

  /** Ends all faults on the running nodes. */
  async heal(): Promise<void> {
    this.#cuts.clear()
    this.#peerFaults = {}
    this.#disturbed = undefined
    await Promise.all(
      this.nodes
        .filter((node) => this.isRunning(node))
        .map(async (node) => (await this.fetch(node, '/v1/faults', { method: 'DELETE' })).arrayBuffer()),
    )
  }

  /** A client of the whole cluster, or of one node alone. */
  connect(node?: number, { anyFormat }: Pick<RemoteOptions, 'anyFormat'> = {}): Promise<ClientStore> {
    const { clusterId } = this
    const tls = this.#tls
    if (node === undefined) return connectRemote({ addresses: this.addresses, clusterId, tls, anyFormat })
    return connectRemote({ addresses: [this.#member(node).address], clusterId, tls, anyFormat, pinned: true })
  }

  /** Waits until all nodes report the same applied log index. They can do so only during a pause in writes. */
  async agreed(): Promise<void> {
    await waitFor('all nodes to have applied the same', WAIT_MS_MAX, async () => {
      const statuses = await Promise.all(this.nodes.map((node) => this.status(node)))
      const [first] = statuses
      const isSame = statuses.every(
        ({ applied_index, last_index }) =>
          applied_index === first!.applied_index && last_index === first!.last_index,
      )
      return isSame ? true : undefined
    })
  }

  /** Kills all processes concurrently. */
  async killAll(): Promise<void> {
    await Promise.all(
      [...this.#members.values()].map(({ process }) =>
        process.info.state === 'dead' ? undefined : process.kill(),
      ),
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.killAll()
    if (this.#options.directory === undefined) await removeTemporaryDirectory(this.#directory)
  }

  async #applyToAll(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.#applyFaults(node)))
  }

  /**
   * Sends a node the current faults, which replace its earlier ones. A dead or paused node receives them when
   * it returns. Updates are serialized, so that the latest one wins.
   */
  async #applyFaults(node: number): Promise<void> {
    if (this.#options.allowFaults === false) return
    const before = this.#telling.get(node)
    const told = (async () => {
      await before?.catch(() => {})
      await waitFor(`node ${node} to take its faults`, WAIT_MS_MAX, async () => {
        if (!this.#members.has(node) || !this.isRunning(node)) return true
        const peers = (this.#disturbed?.includes(node) ?? true) ? this.#peerFaults : {}
        await this.setFaults(node, { ...uncut, ...this.#cuts.get(node), peers })
        return true
      })
    })()
    this.#telling.set(node, told)
    await told
  }

  #prepareNode(peerPort: number, httpPort: number): number {
    const node = ++this.#greatest
    const process = new NodeProcess({
      node,
      command: () => {
        const { execPath } = globalThis.process
        const [file, args] = exitWithParent(execPath, this.argsOf(node))
        return { file, args, env: environment() }
      },
      logPath: this.#logPath(node),
      onDeath: (ending) => this.#options.onDeath?.(node, ending),
    })
    this.#members.set(node, {
      address: `127.0.0.1:${peerPort}`,
      httpAddress: `127.0.0.1:${httpPort}`,
      process,
    })
    return node
  }

  #logPath(node: number): string {
    return join(this.#directory, `node-${node}.log`)
  }

  #process(node: number): NodeProcess {
    return this.#member(node).process
  }

  #member(node: number): Member {
    const found = this.#members.get(node)
    if (found !== undefined) return found
    throw new DureError('invalid', `there is no node ${node}, only ${this.nodes.join(', ')}`)
  }
}

/**
 * The environment of a node process. It enables the Node.js compile cache, because tests start nodes often and
 * compilation takes most of the start-up time.
 */
const environment = (): NodeJS.ProcessEnv => ({
  NODE_COMPILE_CACHE: join(tmpdir(), 'node-compile-cache'),
  ...process.env,
})
