import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { DureError } from '../../../foundation/errors.ts'
import type { Random } from '../../../runtime/random.ts'
import type {
  ClusterUnderTest,
  Cut,
  FaultKind,
  LinkDisturbance,
} from '../../chaos/nemesis/cluster-under-test.ts'
import { freePorts } from '../free-ports.ts'
import { OwnedProcess } from '../processes/owned-process.ts'
import { createTemporaryDirectory, removeTemporaryDirectory } from '../temporary-directory.ts'
import { WaitAborted, waitFor } from '../wait-for.ts'
import { Links } from './links.ts'
import { type MemberStatus, memberStatus } from './member-status.ts'
import { PeerProxy } from './peer-proxy.ts'

const START_TIMEOUT_MS = 30_000
/**
 * How long to wait for a restarted node to serve requests. The wait is short because a node may not serve at all while
 * the cluster has no majority.
 */
const RETURN_TIMEOUT_MS = 5_000
const STATUS_TIMEOUT_MS = 500

export interface LocalEtcdOptions {
  readonly nodes: number
  /** The random generator for the delays on faulty links. */
  readonly random: Random
  /** The directory for the logs, `node-1.log` and so on. If it is undefined, they are removed with the data. */
  readonly logDirectory: string | undefined
  /** Called with a description of an unplanned event. */
  readonly onSurprise: (described: string) => void
}

interface Member {
  readonly endpoint: string
  readonly process: OwnedProcess
}

/**
 * Returns the path of the etcd binary: the environment variable `ETCD` if it is set, or else the first match on PATH.
 */
function findEtcd(): string | undefined {
  const named = process.env.ETCD
  if (named !== undefined) return named
  return (process.env.PATH ?? '')
    .split(delimiter)
    .map((directory) => join(directory, 'etcd'))
    .find(existsSync)
}

/**
 * An etcd cluster on loopback for fault injection. Processes are controlled with signals, and peer traffic
 * passes through proxies. Its data is in a temporary directory.
 *
 * ```ts
 * await using cluster = await LocalEtcd.start({ nodes: 3, random, logDirectory: '.', onSurprise: console.error })
 * await cluster.pause('1')
 * ```
 */
export class LocalEtcd implements ClusterUnderTest, AsyncDisposable {
  readonly abilities: ReadonlySet<FaultKind> = new Set<FaultKind>(['kill', 'pause', 'partition', 'packet'])
  /** The supported packet faults. Duplication is not among them, because TCP hides duplicates. */
  readonly disturbances: ReadonlySet<keyof LinkDisturbance> = new Set<keyof LinkDisturbance>([
    'lossProbability',
    'delayMs',
    'reorderProbability',
    'nodes',
  ])
  /**
   * The simulated links between members. A test can use them to cut or delay links directly, without a fault injector.
   */
  readonly links: Links
  readonly #data: string
  readonly #members = new Map<string, Member>()
  /** One proxy per node, in node order. */
  readonly #proxies: PeerProxy[] = []
  /** The node names, by etcd member id. */
  readonly #names = new Map<string, string>()
  #closed: Promise<void> | undefined

  static async start(options: LocalEtcdOptions): Promise<LocalEtcd> {
    const program = findEtcd()
    if (program === undefined) {
      const advice =
        'install it (apt-get install etcd-server), set ETCD to its path, or pass --endpoints to dure test'
      throw new DureError('invalid', `no etcd was found in PATH: ${advice}`)
    }
    const cluster = new LocalEtcd(options.random, createTemporaryDirectory('dure-test-etcd-'))
    try {
      await cluster.#start(program, options)
    } catch (cause) {
      await cluster[Symbol.asyncDispose]()
      const advice =
        options.logDirectory === undefined
          ? 'pass logDirectory to keep its logs'
          : `its logs are in ${options.logDirectory}`
      throw new DureError('unavailable', `etcd did not start: ${(cause as Error).message}; ${advice}`, {
        cause,
      })
    }
    return cluster
  }

  private constructor(random: Random, data: string) {
    this.links = new Links(random)
    this.#data = data
  }

  get nodes(): readonly string[] {
    return [...this.#members.keys()]
  }

  /** The client endpoints, in the order of `nodes`. */
  get endpoints(): readonly string[] {
    return [...this.#members.values()].map(({ endpoint }) => endpoint)
  }

  /** Returns the name of the leader, if any. If two members claim to lead, returns the one with the later term. */
  async leader(): Promise<string | undefined> {
    let found: MemberStatus | undefined
    for (const status of await this.#statuses()) {
      if (status.id === status.leaderId && status.term > (found?.term ?? 0)) found = status
    }
    return found === undefined ? undefined : this.#names.get(found.id)
  }

  async kill(node: string): Promise<void> {
    await this.#member(node).process.kill()
  }

  async start(node: string): Promise<void> {
    const { process, endpoint } = this.#member(node)
    if (process.state !== 'dead') return
    const served = await waitFor(`node ${node} to serve`, RETURN_TIMEOUT_MS, async () => {
      // Restart etcd on every poll if it is not running. It exits immediately if its port is temporarily taken, for
      // example by an outgoing connection.
      if (this.#closed !== undefined) throw new WaitAborted('the cluster was closed')
      process.start()
      return memberStatus(endpoint, STATUS_TIMEOUT_MS)
    }).catch(() => undefined)
    if (served === undefined && process.state === 'dead')
      throw new DureError('unavailable', `node ${node} did not start: see node-${node}.log`)
    process.served()
  }

  async pause(node: string): Promise<void> {
    this.#member(node).process.pause()
  }

  async resume(node: string): Promise<void> {
    this.#member(node).process.resume()
  }

  async cut(cuts: readonly Cut[]): Promise<void> {
    this.links.cut(cuts)
  }

  delay(link: Cut, delayMs: number): void {
    this.links.delay(link, delayMs)
  }

  async disturb(disturbance: LinkDisturbance | undefined): Promise<void> {
    this.links.disturb(disturbance)
  }

  /** Immediately kills the processes that were started here. Idempotent. */
  [Symbol.asyncDispose](): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#members.values()].map(({ process }) => process.kill()))
    await removeTemporaryDirectory(this.#data)
    await Promise.all(this.#proxies.map((proxy) => proxy[Symbol.asyncDispose]()))
  }

  async #start(program: string, { nodes, logDirectory, onSurprise }: LocalEtcdOptions): Promise<void> {
    const names = Array.from({ length: nodes }, (_, i) => String(i + 1))
    const nodeOf = (memberId: string) => this.#names.get(memberId)
    for (const node of names) {
      this.#proxies.push(await PeerProxy.before({ node, links: this.links, nodeOf }))
    }
    // Choose etcd's ports only after the proxies are listening, so that none of them is a proxy's port.
    const ports = await freePorts(2 * nodes)
    const everybody = names.map((node, i) => `${node}=http://127.0.0.1:${this.#proxies[i]!.port}`).join(',')
    for (const [i, node] of names.entries()) {
      const endpoint = `127.0.0.1:${ports[i]}`
      const args = [
        '--name',
        node,
        '--data-dir',
        join(this.#data, `node-${node}`),
        '--listen-client-urls',
        `http://${endpoint}`,
        '--advertise-client-urls',
        `http://${endpoint}`,
        '--listen-peer-urls',
        `http://127.0.0.1:${ports[nodes + i]}`,
        '--initial-advertise-peer-urls',
        `http://127.0.0.1:${this.#proxies[i]!.port}`,
        '--initial-cluster',
        everybody,
        '--initial-cluster-state',
        'new',
        '--logger',
        'zap',
      ]
      const process = new OwnedProcess({
        program,
        args,
        logPath: join(logDirectory ?? this.#data, `node-${node}.log`),
        onDeath: (ending) => onSurprise(`node ${node} exited unexpectedly (${ending}); see node-${node}.log`),
      })
      this.#proxies[i]!.behindPort = ports[nodes + i]!
      this.#members.set(node, { endpoint, process })
    }
    await Promise.all(names.map((node) => this.start(node)))
    await waitFor('a leader of etcd', START_TIMEOUT_MS, async () => {
      const statuses = await this.#statuses()
      const leaders = statuses.filter(({ id, leaderId }) => id === leaderId)
      return statuses.length === nodes && leaders.length === 1 ? true : undefined
    })
  }

  /** The statuses of the members that respond. */
  async #statuses(): Promise<readonly MemberStatus[]> {
    const asked = [...this.#members].map(async ([node, { endpoint, process }]) => {
      if (process.state !== 'running') throw new Error(`node ${node} is ${process.state}`)
      const status = await memberStatus(endpoint, STATUS_TIMEOUT_MS)
      this.#names.set(status.id, node)
      return status
    })
    const answers = await Promise.allSettled(asked)
    return answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
  }

  #member(node: string): Member {
    const member = this.#members.get(node)
    if (member === undefined) throw new DureError('invalid', `there is no node ${node} of this etcd`)
    return member
  }
}
