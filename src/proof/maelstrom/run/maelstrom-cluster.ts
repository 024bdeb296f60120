import type { Runtime } from '../../../runtime/runtime.ts'
import type {
  ClusterUnderTest,
  Cut,
  FaultKind,
  LinkDisturbance,
} from '../../chaos/nemesis/cluster-under-test.ts'
import type { Rpc } from '../client/rpc.ts'
import { MalformedReply, RpcError } from '../client/rpc.ts'
import { RpcClient } from '../client/rpc-client.ts'
import type { MessageNetwork } from '../network/message-network.ts'
import { MalformedMessage } from '../protocol/malformed-message.ts'
import { type Message, parseMessage } from '../protocol/message.ts'
import type { NodeCall } from '../workloads/maelstrom-workload.ts'
import { rpc } from '../workloads/replies.ts'
import type { LaunchedNode, NodeLauncher } from './node-launcher.ts'

export interface MaelstromClusterOptions {
  readonly nodes: readonly string[]
  readonly launcher: NodeLauncher
  readonly network: MessageNetwork
  /** Sends each node its setup messages after `init`. */
  readonly greet?: ((call: NodeCall) => Promise<unknown>) | undefined
  /** Called if a node violates the protocol or exits, which ends the test. */
  readonly onProblem: (problem: NodeProblem) => void
}

/** A protocol violation by a node. */
export interface NodeProblem {
  readonly node: string
  readonly kind: 'not-a-message' | 'wrong-answer' | 'ended' | 'no-init' | 'unknown-destination'
  /** One sentence that describes what the node did. */
  readonly message: string
  /** The node's output and the expected output, on several lines. Empty if there are no details. */
  readonly details: string
}

/**
 * How long a node may take to respond to `init` and other setup messages. It is long because programs start slowly on a
 * busy machine.
 */
const INIT_TIMEOUT_MS = 20_000

const initRpc = rpc('init', {})

/**
 * Runs the programs under test as network nodes, and initializes, kills and pauses them.
 *
 * ```ts
 * const cluster = new MaelstromCluster(runtime, { nodes: ['n1', 'n2'], launcher, network, onProblem })
 * await cluster.startAll()
 * ```
 *
 * Messages to a dead node are lost. Messages to a paused node are queued.
 */
export class MaelstromCluster implements ClusterUnderTest {
  readonly nodes: readonly string[]
  readonly abilities: ReadonlySet<FaultKind> = new Set(['kill', 'pause', 'partition', 'packet'])
  readonly #options: MaelstromClusterOptions
  readonly #greeter: RpcClient
  /** The nodes that are currently running. */
  readonly #running = new Map<string, Life>()

  constructor(runtime: Runtime, options: MaelstromClusterOptions) {
    this.#options = options
    this.nodes = options.nodes
    this.#greeter = new RpcClient(runtime, options.network, 'c0')
    for (const node of options.nodes) {
      options.network.attach(node, 'node', (message) => this.#deliver(node, message))
    }
  }

  /** Starts all nodes. Resolves when each one has either initialized or had its failure reported to `onProblem`. */
  async startAll(): Promise<void> {
    await Promise.allSettled(this.nodes.map((node) => this.start(node)))
  }

  async stopAll(): Promise<void> {
    const lives = [...this.#running.values()]
    this.#running.clear()
    await Promise.all(lives.map(({ launched }) => launched.stop()))
  }

  // The methods that the nemesis (the fault injector) calls.

  async leader(): Promise<undefined> {
    return undefined
  }

  async start(node: string): Promise<void> {
    const life: Life = {
      phase: 'started',
      launched: this.#options.launcher.start(node, {
        line: (text) => this.#heard(node, life, text),
        ended: (how, lastWords) => this.#ended(node, life, how, lastWords),
      }),
    }
    this.#running.set(node, life)
    try {
      await this.#ask(node, initRpc, { node_id: node, node_ids: this.nodes })
      life.phase = 'ready'
      await this.#options.greet?.((rpc, body) => this.#ask(node, rpc, body))
    } catch (error) {
      if (this.#running.get(node) !== life) return
      const because =
        error instanceof RpcError || error instanceof MalformedReply ? error.message : String(error)
      const hint = life.phase === 'ready' ? '' : '. Does it read lines from stdin, and flush what it writes?'
      this.#tell(
        node,
        'no-init',
        `${node} was not ready after its start: ${because}${hint}`,
        error instanceof MalformedReply ? error.details : '',
      )
    }
  }

  async kill(node: string): Promise<void> {
    const life = this.#running.get(node)
    this.#running.delete(node)
    await life?.launched.kill()
  }

  async pause(node: string): Promise<void> {
    this.#running.get(node)?.launched.pause()
  }

  async resume(node: string): Promise<void> {
    this.#running.get(node)?.launched.resume()
  }

  async cut(cuts: readonly Cut[]): Promise<void> {
    this.#options.network.cut(cuts)
  }

  async disturb(disturbance: LinkDisturbance | undefined): Promise<void> {
    this.#options.network.disturb(disturbance)
  }

  // Message delivery.

  #deliver(node: string, message: Message): void {
    const life = this.#running.get(node)
    if (life === undefined) return
    // The first message from the setup client (`#greeter`) is always `init`. The phase `told` records that the node has
    // been sent it.
    if (life.phase === 'started' && message.src === this.#greeter.name) life.phase = 'told'
    if (this.#reaches(message.src, life)) life.launched.write(JSON.stringify(message))
  }

  #reaches(src: string, { phase }: Life): boolean {
    if (phase !== 'told') return phase === 'ready'
    return src === this.#greeter.name || !this.#options.network.isClient(src)
  }

  #heard(node: string, life: Life, line: string): void {
    if (this.#running.get(node) !== life) return
    try {
      const message = parseMessage(line, node, this.#options.network)
      if (this.#options.network.send(message, node) === 'nobody') this.#sentToNobody(node, message)
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
      this.#tell(node, 'not-a-message', error.message, error.details)
    }
  }

  #sentToNobody(node: string, message: Message): void {
    const { dest, body } = message
    if (body.msg_id !== undefined && message.src === node) {
      const text = `there is no node ${dest}`
      const answer = { type: 'error', code: 1, text, in_reply_to: body.msg_id }
      return this.#deliver(node, { src: dest, dest: node, body: answer })
    }
    const known = `nodes are ${this.nodes.join(', ')}, services lin-kv, seq-kv, lww-kv, lin-tso`
    this.#tell(
      node,
      'unknown-destination',
      `${node} sent a message to ${JSON.stringify(dest)}, and no node or service has that name: ${known}.`,
      `  it wrote   ${JSON.stringify(message)}`,
    )
  }

  #ended(node: string, life: Life, how: string, lastWords: string): void {
    if (this.#running.get(node) !== life) return
    this.#running.delete(node)
    this.#tell(node, 'ended', `${node} ended ${how}: it should run until its standard input ends.`, lastWords)
  }

  #tell(node: string, kind: NodeProblem['kind'], message: string, details = ''): void {
    this.#options.onProblem({ node, kind, message, details })
  }

  #ask<Reply>(node: string, rpc: Rpc<Reply>, body: Readonly<Record<string, unknown>>): Promise<Reply> {
    return this.#greeter.call(rpc, node, body, INIT_TIMEOUT_MS)
  }
}

/** One incarnation of a node, from start to exit. */
interface Life {
  readonly launched: LaunchedNode
  /**
   * The startup phase, which decides whose messages are delivered to the node.
   *
   * - `started`: the node has not been sent `init` yet, and receives no messages.
   * - `told`: it was sent `init`. Nodes and services can reach it, because it may need them to respond to `init`.
   * - `ready`: it has responded to `init`, and clients can reach it too.
   */
  phase: 'started' | 'told' | 'ready'
}
